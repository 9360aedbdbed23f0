# Changes of configuration and version roll out while clients push and nodes pull; the leader is updated last, and no push or pull fails
small_index | { cat; echo '  nodes: { trust: true }'; } | registry images registry.example.test
wait_ready images
# A successful rollout does not change the Degraded condition.
degraded_since() { condition images Degraded lastTransitionTime; }
since=$(degraded_since)
trusted() { [ "$(condition images NodesTrust)" = True ]; }
wait_for 90 trusted
open_proxy images
push_app app registry.example.test/team/app:1
start_traffic registry.example.test
# Nodes pull continuously: the Pods of the app are deleted in a loop, and each new one pulls the image.
pulls() {
    while [ ! -e "$work/enough" ]; do
        k delete pods -l app=app >/dev/null
        k rollout status deployment/app --timeout=90s >/dev/null
        echo round >>"$work/rounds"
    done
}
run_app app registry.example.test/team/app:1 3
k rollout status deployment/app --timeout=90s >/dev/null
pulls &
pulls=$!
echo $pulls >>"$work/pids"
roll() { # WHAT PATCH
    local began=$SECONDS last order
    last=$(leader images)
    k patch registry images --type merge -p "$2" >/dev/null
    wait_ready images 300
    # In the order of their creation.
    order=$(k get pods -l app.kubernetes.io/component=index --sort-by=.metadata.creationTimestamp -o 'jsonpath={.items[*].metadata.name}')
    expect "the last updated Pod of $order" "${order##* }" "$last"
    note "$1 rolled out in $((SECONDS - began)) s: $order; $last was the leader"
}
roll configuration '{"spec":{"settings":{"reclaim.grace_seconds":"7200"}}}'
grace() { k get pods -l app.kubernetes.io/component=index -o json | jq -r '.items[] | .spec.containers[0].env[] | select(.name == "ROADSTEAD_RECLAIM_GRACE_SECONDS").value' | sort -u; }
expect "the grace period on all members" "$(grace)" 7200
level=$(field images .status.index.featureLevel)
roll version "{\"spec\":{\"image\":\"${image%:*}:2\"}}"
# The new version has one more feature level, which is enabled when all members support it.
expect "the feature level" "$(field images .status.index.featureLevel)" $((level + 1))
touch "$work/enough"
wait $pulls
images=$(k get pods -l app.kubernetes.io/name=roadstead -o json | jq -r '.items[] | select(.metadata.deletionTimestamp == null).spec.containers[0].image' | sort -u)
expect "the version of all Pods" "$images" "${image%:*}:2"
stop_traffic
expect "failed pushes" "$(statistic failed)" 0
failures=$(k get events -o json | jq -r '.items[] | select(.reason == "Failed" or .reason == "BackOff") | select(.involvedObject.name | startswith("app-")).message')
expect "failed pulls" "$failures" ""
pulled=$(k get events -o json | jq '[.items[] | select(.reason == "Pulled" and (.involvedObject.name | startswith("app-")))] | length')
note "nodes pulled $pulled times, in $(wc -l <"$work/rounds") rounds"
[ "$pulled" -ge 12 ]
expect "the Degraded condition and its last change" "$(condition images Degraded) $(degraded_since)" "False $since"
# The test cluster has two workers, so two of the three index Pods always share one.
warnings=$(k get events.events.k8s.io -o json |
    jq -r '.items[] | select(.regarding.kind == "Registry" and .type == "Warning").note | select(contains("run on the same Kubernetes node") | not)')
expect "warnings about the registry" "$warnings" ""
# The leader transferred its role before its Pod was deleted.
reasons=$(k get events.events.k8s.io -o json | jq -r '[.items[] | select(.regarding.kind == "Registry")] | .[].reason' | sort -u)
grep -qx LeadTransferred <<<"$reasons"
