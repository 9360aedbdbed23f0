# Under the operator of the previous release, the new image caches only in memory, and its Pods are not evicted
[ -n "$released" ] || { note "skipped: could not build 427da0d5; see tests/kind/released"; exit 0; }
use_released_operator
{ small_index; echo "  image: $image"; } | registry images registry.example.test
wait_ready images
open_proxy images
pods=$(registry_pods)
head -c 200M /dev/urandom >"$work/weights"
tar -cf "$work/model.tar" -C "$work" weights
model=registry.example.test/team/model
crane append --new_layer "$work/model.tar" --new_tag $model:1 >/dev/null
serve_from_all $model "$(crane manifest $model:1 | jq -r '.layers[0].digest')"
for pod in $pods; do
    memory=$(pod_metric "$pod" 'roadstead_cache_bytes{tier="memory"}')
    note "$pod has $((memory >> 20)) MiB in memory"
    [ "$memory" -gt 0 ]
    expect "the bytes on the disk of $pod" "$(pod_metric "$pod" 'roadstead_cache_bytes{tier="disk"}')" 0
done
expect "the registry Pods" "$(registry_pods)" "$pods"
expect "the restarts" "$(k get pods -o json | jq '[.items[].status.containerStatuses[].restartCount] | add')" 0
