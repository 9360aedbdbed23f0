# `helm install`, `kubectl apply` and a push from outside the cluster; then Pods on every node run the image by the registry's host name over TLS
small_index | { cat; echo '  nodes: { trust: true }'; } | registry images registry.example.test
began=$SECONDS
wait_ready images
note "ready after $((SECONDS - began)) s"
trusted() { [ "$(condition images NodesTrust)" = True ]; }
wait_for 90 trusted
open_proxy images
push_app app registry.example.test/team/app:1
began=$SECONDS
run_app app registry.example.test/team/app:1 3
k rollout status deployment/app --timeout=90s
note "three Pods run the image after $((SECONDS - began)) s"
# The nodes report the digest that was pushed.
digest=$(crane digest registry.example.test/team/app:1)
ids=$(k get pods -l app=app -o 'jsonpath={range .items[*]}{.status.containerStatuses[0].imageID}{"\n"}{end}' | sed 's/.*@//' | sort -u)
# Only the digest counts: a node that has pulled the same image under another name reports that name.
expect "the image that Pods run" "$ids" "$digest"
# The only change on the nodes is the directory of the registry.
if [ -z "${KUBECONFIG_ONLY:-}" ]; then
    for node in $(nodes); do
        expect "directories on $node" "$(docker exec "$node" ls /etc/containerd/certs.d)" registry.example.test
    done
fi
# The kubeconfig is enough to see the status.
"${program%-operator}" status --kubernetes "$ns/images" | tee "$work/status"
expect "the condition and the index nodes" "$(grep -cE '^(Ready=True|images-index-[0-2])' "$work/status")" 4
# A support bundle contains all objects and logs, and no secret.
"$program" report images --namespace "$ns" --output "$work/report.zip"
python3 "$stories/report.py" "$work/report.zip" <<NAMES
could-not-read.txt nothing
registry.json "name": "images"
secrets.json tls.key
objects/deployments.json "images"
objects/statefulsets.json "images-index"
nodes/daemonsets.json node-trust
nodes/configmaps.json BEGIN CERTIFICATE
pods/images-index-0/log.txt roadstead
pods/images-index-0/readyz.txt ready
pods/images-index-0/metrics.txt roadstead_
pods/roadstead-operator-*/metrics.txt roadstead_operator_
pods/trust-*/log.txt registry.example.test
NAMES
# With trust disabled, the directory is removed from all nodes.
k patch registry images --type merge -p '{"spec":{"nodes":{"trust":false}}}' >/dev/null
if [ -z "${KUBECONFIG_ONLY:-}" ]; then
    forgotten() { for node in $(nodes); do [ -z "$(docker exec "$node" ls /etc/containerd/certs.d)" ] || return 1; done; }
    wait_for 60 forgotten
fi
