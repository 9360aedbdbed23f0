# The bucket is unreachable for a while: data in the index is served, pushes wait or fail cleanly, and work again afterwards
small_index | { cat; echo '  settings: { cache.enabled: "false" }'; } | registry images registry.example.test
wait_ready images
open_proxy images
start_traffic registry.example.test
pushes_continue() { pushed_since "$1"; }
wait_for 60 pushes_continue 0
app=registry.example.test/team/app
push_app app $app:1
digest=$(crane digest $app:1)
crane manifest $app:1 >"$work/manifest"
layer=$(jq -r '.layers | max_by(.size).digest' "$work/manifest")
# Prints the Pods with their Ready condition and its last change.
ready_since() {
    k get pods -l app.kubernetes.io/name=roadstead -o json |
        jq -r '.items[] | "\(.metadata.uid) \(.status.conditions[] | select(.type == "Ready") | .status + " " + .lastTransitionTime)"' | sort
}
since=$(ready_since)
expect "ready Pods" "$(grep -c ' True ' <<<"$since")" 5
restore_bucket() { kubectl --namespace s3 scale deployment/s3 --replicas=1 >/dev/null; }
trap restore_bucket EXIT
kubectl --namespace s3 scale deployment/s3 --replicas=0 >/dev/null
unreachable() { [ "$(condition images StorageReachable)" = False ]; }
wait_for 120 unreachable
note "the condition: $(condition images StorageReachable message)"
# A blob that only the bucket has gets a response with Retry-After, never a refused or broken connection.
blob() {
    curl --silent --show-error --max-time 60 --proxy "http://127.0.0.1:$proxy" --cacert "$ca" --output /dev/null --dump-header "$work/head" \
        --write-out '%{http_code}\n' "https://registry.example.test/v2/team/app/blobs/$layer"
}
reads=0
until_unready=$((SECONDS + 30)) # readiness probes run every 2 s, so a failing one would show
while [ $SECONDS -lt $until_unready ]; do
    expect "the tag" "$(crane digest $app:1)" "$digest"
    crane manifest "$app@$digest" | cmp - "$work/manifest"
    expect "the status of a blob pull" "$(blob)" 503
    grep -qi '^retry-after: [0-9]' "$work/head" || { cat "$work/head"; exit 1; }
    reads=$((reads + 1))
done
note "without the bucket: $reads reads of a tag, its manifest and a blob, $(condition images Ready reason)"
expect "the Ready condition" "$(condition images Ready)" True
expect "the columns REASON and HEALTHY" "$(k get registry images --no-headers | awk '{ print $6, $7 }')" "StoreFails False"
expect "the QuorumAvailable condition" "$(condition images QuorumAvailable)" True
expect "ready Pods and the time of their last change" "$(ready_since)" "$since"
# A drain evicts one voter and not the next: its replacement becomes ready only after it has reached the bucket.
evict() {
    printf '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s","namespace":"%s"}}' "$1" "$ns" |
        kubectl create --raw "/api/v1/namespaces/$ns/pods/$1/eviction" -f - 2>&1
}
evict images-index-0 >/dev/null
missing() { [ "$(k get statefulset images-index -o 'jsonpath={.status.readyReplicas}')" = 2 ]; }
wait_for 60 missing
output=$(evict images-index-1) && { echo "a second voter was evicted: $output"; exit 1; }
grep -q 'disruption budget' <<<"$output"
expect "the tag with two voters" "$(crane digest $app:1)" "$digest"
restore_bucket
reachable() { [ "$(condition images StorageReachable)" = True ] && is_ready images; }
wait_for 180 reachable || { print_status images; exit 1; }
expect "the status of a blob pull" "$(blob)" 200
wait_for 60 pushes_continue "$(pushed)"
stop_traffic
