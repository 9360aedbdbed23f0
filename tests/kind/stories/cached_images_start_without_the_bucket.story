# An image that both registry Pods have served starts on new nodes while the S3 server is stopped, under a quota on ephemeral storage
k apply -f - >/dev/null <<YAML
apiVersion: v1
kind: LimitRange
metadata: { name: storage }
spec: { limits: [{ type: Container, default: { ephemeral-storage: 168Mi } }] }
---
apiVersion: v1
kind: ResourceQuota
metadata: { name: storage }
spec: { hard: { limits.ephemeral-storage: 4Gi } }
YAML
small_index | { cat; echo '  nodes: { trust: true }'; } | registry images registry.example.test
wait_ready images
trusted() { [ "$(condition images NodesTrust)" = True ]; }
wait_for 90 trusted
open_proxy images
pods=$(registry_pods)
# A layer that is larger than the limit of the Pods takes only the part of it that the cache may use.
head -c 200M /dev/urandom >"$work/weights"
tar -cf "$work/model.tar" -C "$work" weights
model=registry.example.test/team/model
crane append --new_layer "$work/model.tar" --new_tag $model:1 >/dev/null
serve_from_all $model "$(crane manifest $model:1 | jq -r '.layers[0].digest')"
for pod in $pods; do
    bytes=$(pod_metric "$pod" 'roadstead_cache_bytes{tier="disk"}')
    note "$pod has $((bytes >> 20)) MiB on its disk"
    [ "$bytes" -gt $((16 << 20)) ]
    at_most "the bytes on the disk of $pod" "$bytes" $((32 << 20))
done
# A layer that no node has.
app=registry.example.test/team/app
push_app app $app:base
head -c 3M /dev/urandom >"$work/weights"
tar -cf "$work/own.tar" -C "$work" weights
crane append --base $app:base --new_layer "$work/own.tar" --new_tag $app:1 >/dev/null
for layer in $(crane manifest $app:1 | jq -r '.layers[] | select(.size > 32768).digest'); do serve_from_all $app "$layer"; done
restore_bucket() { kubectl --namespace s3 scale deployment/s3 --replicas=1 >/dev/null; }
trap restore_bucket EXIT
kubectl --namespace s3 scale deployment/s3 --replicas=0 >/dev/null
unreachable() { [ "$(condition images StorageReachable)" = False ]; }
wait_for 120 unreachable
began=$SECONDS
run_app app $app:1 3
k rollout status deployment/app --timeout=90s
note "without the bucket, three Pods run the image after $((SECONDS - began)) s"
expect "the registry Pods" "$(registry_pods)" "$pods"
"${program%-operator}" status --kubernetes "$ns/images" | grep '% hits'
restore_bucket
# A peer-to-peer engine that does not run keeps no Pod from starting.
k patch registry images --type merge -p '{"spec":{"nodes":{"peers":"Spegel"}}}' >/dev/null
wait_for 120 on_nodes grep -q :30020 /etc/containerd/certs.d/registry.example.test/hosts.toml
crane mutate --label peers=true --tag $app:2 $app:1 >/dev/null
run_app app $app:2 3
k rollout status deployment/app --timeout=90s
# With volumes of their own.
k patch registry images --type merge -p '{"spec":{"cache":{"size":"1Gi","volume":{}}}}' >/dev/null
has_volumes() { [ "$(k get pvc -o name | grep -c -- '-cache$')" = 2 ] && is_ready images; }
wait_for 240 has_volumes
crane pull $app:1 "$work/app.tar"
