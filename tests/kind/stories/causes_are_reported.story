# The conditions name the cause why a registry does not work: a quota, the memory limit, the load balancer, the host name
says() { # NAME REASON TEXT
    k get registry "$1" -o json | jq -e --arg reason "$2" --arg text "$3" '
        any(.status.conditions[]; .type == "Degraded" and .status == "True" and (.message | contains($text)))
            and any(.status.conditions[]; .type == "Degraded" and (.reason == $reason or $reason == ""))' >/dev/null
}
wait_says() { wait_for 240 says "$@" || { print_status "$1"; return 1; }; }
k create quota small --hard=pods=0 >/dev/null
small_index | registry images registry.example.test
wait_says images FailedCreate 'exceeded quota: small'
expect "the reason of Ready" "$(condition images Ready reason)" FailedCreate
note "a quota: $(condition images Ready message)"
k delete quota small >/dev/null
wait_ready images 300
# This cluster has two workers, and an index has three members.
expect "whether any single node may fail" "$(condition images Spread)" False
condition images Spread message | grep -q 'run on the same Kubernetes node, '

k patch registry images --type merge -p '{"spec":{"exposure":{"service":{"type":"LoadBalancer"}}}}' >/dev/null
wait_says images LoadBalancerPending 'has assigned an address to the Service images'
k patch registry images --type merge -p '{"spec":{"exposure":{"service":{"type":"NodePort"}}}}' >/dev/null
wait_ready images
small_index | registry second registry.example.test
wait_says second "" "the Registry $ns/images already uses the host name registry.example.test"
k delete registry second >/dev/null
# Less memory than the index needs to start, even if its binary is in the page cache already.
k patch registry images --type merge -p '{"spec":{"index":{"pods":{"resources":{"requests":{"memory":"8Mi"},"limits":{"memory":"8Mi"}}}}}}' >/dev/null
wait_says images "" OOMKilled
note "too little memory: $(condition images Degraded message)"
# Events have the timestamp that kubectl sorts by.
sorted() { k get events --sort-by=.lastTimestamp -o json | jq -e '[.items[] | select(.involvedObject.kind == "Registry")] | length > 0 and all(.lastTimestamp != null)' >/dev/null; }
sorted
