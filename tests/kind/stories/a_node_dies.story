# A node dies: the registry keeps working, and once the node is declared out of service, its index Pod is replaced elsewhere
[ -z "${KUBECONFIG_ONLY:-}" ] || { note "skipped: this test kills a node, which KUBECONFIG_ONLY does not allow"; exit 0; }
small_index | registry images registry.example.test
wait_ready images
open_proxy images
start_traffic registry.example.test
pushes_continue() { pushed_since "$1"; }
wait_for 60 pushes_continue 0
node=$name-worker2
index_pods_on_node() { k get pods -l app.kubernetes.io/component=index -o json | jq -r --arg node "$node" '.items[] | select(.spec.nodeName == $node).metadata.name'; }
lost=$(index_pods_on_node | head -1)
[ -n "$lost" ] || { node=$name-worker; lost=$(index_pods_on_node | head -1); }
note "killing $node, which runs $lost"
member_id() { k get registry images -o json | jq -r --arg name "$lost" '.status.index.members[] | select(.name == $name).id'; }
old=$(member_id)
before=$(pushed)
docker kill "$node" >/dev/null
# The node may return with another address. `up` updates the routes.
restore_node() {
    docker start "$node" >/dev/null
    kubectl wait --for=condition=Ready "node/$node" --timeout=120s >/dev/null
    kubectl taint nodes "$node" node.kubernetes.io/out-of-service- >/dev/null 2>&1 || true
    "$here/up" --dir "$dir" >/dev/null
}
trap restore_node EXIT
if [ "$(index_pods_on_node | wc -l)" = 1 ]; then
    wait_for 120 pushes_continue "$before"
    kubectl wait --for=condition=Ready=Unknown "node/$node" --timeout=120s >/dev/null
    kubectl taint nodes "$node" node.kubernetes.io/out-of-service=nodeshutdown:NoExecute >/dev/null
    # Compares the member id, since the status is outdated while the operator itself is being replaced.
    replaced() { [[ $(member_id) =~ ^[0-9]+$ ]] && [ "$(member_id)" != "$old" ] && [ "$(field images .status.index.ready)" = 3/3 ] && [ -z "$(index_pods_on_node)" ]; }
    wait_for 300 replaced || { print_status images; exit 1; }
    note "$lost was replaced on another node"
else
    kubectl wait --for=condition=Ready=Unknown "node/$node" --timeout=120s >/dev/null
    note "the node had a majority of the index: waiting for it to return"
    before=$(pushed)
    restore_node
    # The status may still be the one from before the node died, so only pushes show that the quorum is back.
    wait_for 300 pushes_continue "$before"
    wait_ready images 300
fi
stop_traffic
