# The operator is killed repeatedly in the middle of membership changes, and each change still completes
[ -z "${KUBECONFIG_ONLY:-}" ] || { note "skipped: this test signals processes on a node, which KUBECONFIG_ONLY does not allow"; exit 0; }
# A single replica, since another one would take over.
chart --set replicas=1
small_index | registry images registry.example.test
wait_ready images
operators() { kubectl --namespace "$system" get pods -l app.kubernetes.io/name=roadstead-operator --field-selector=status.phase=Running "$@"; }
process='^/usr/local/bin/roadstead-operator run'
node=''
stop_operator() { node=$(operators -o 'jsonpath={.items[0].spec.nodeName}') && docker exec "$node" pkill -STOP -f "$process"; }
# Lets the operator run for less than the delay between two of its steps.
slice() { docker exec "$node" sh -c "pkill -CONT -f '$process'; sleep 0.1; pkill -STOP -f '$process'"; }
resume() { docker exec "$node" pkill -CONT -f "$process" || true; }
trap 'resume; chart' EXIT
# Prints the roles of a member, as the index reports them while the operator is suspended.
roles() { # ORDINAL
    k exec images-index-0 -- roadstead index status --json | jq -er --arg name "images-index-$1." \
        'select(.leader) | [.members[] | select(.name | startswith($name)).role | select(. == "voter" or . == "learner")] | "roles " + join(" ")'
}
is_learner() { [ "$(roles "$1")" = "roles learner" ]; }
# Succeeds if the index Pod is no longer a member and its volume still exists.
has_left() { [ "$(roles "$1")" = "roles " ] && k get persistentvolumeclaim "data-images-index-$1"; }
# Lets the operator run in slices, and kills it when the change is half complete.
kill_when() { # WHAT ORDINAL
    local deadline=$((SECONDS + 180)) slices=0
    # A new operator waits for the lease of the killed one, so it is suspended before it does anything.
    wait_for 60 stop_operator
    until "$@" >/dev/null 2>&1; do
        # An operator that is suspended for too long loses its lease and exits. Then the restarted one goes on.
        slice || wait_for 60 stop_operator
        slices=$((slices + 1))
        [ $SECONDS -lt $deadline ] || { echo "timed out waiting for $1 $2"; print_status images; return 1; }
    done
    docker exec "$node" pkill -KILL -f "$process"
    operators -o name | xargs kubectl --namespace "$system" delete --grace-period=0 --force >/dev/null 2>&1
    note "killed after $slices slices, at $1 $2"
}
wait_for 60 stop_operator
k patch registry images --type merge -p '{"spec":{"index":{"replicas":5}}}' >/dev/null
kill_when is_learner 3
kill_when is_learner 4
has_ready_nodes() { [ "$(field images .status.index.ready)" = "$1/$1" ] && is_ready images; }
wait_for 300 has_ready_nodes 5 || { print_status images; exit 1; }
wait_for 60 stop_operator
k patch registry images --type merge -p '{"spec":{"index":{"replicas":3}}}' >/dev/null
kill_when has_left 4
kill_when has_left 3
wait_for 300 has_ready_nodes 3 || { print_status images; exit 1; }
surplus_claims_are_deleted() { [ "$(k get persistentvolumeclaims -o name | wc -l)" = 3 ]; }
wait_for 60 surplus_claims_are_deleted
voters=$(field images '.status.index.members[?(@.role=="Voter")].name')
expect "voters" "$voters" "images-index-0 images-index-1 images-index-2"
