# Deleting a Registry and uninstalling the chart, in either order, leave only volumes, the bucket and the custom resource definitions
{ small_index; echo '  nodes: { trust: true }'; echo '  deletionProtection: true'; } | registry images registry.example.test
wait_ready images
trusted() { [ "$(condition images NodesTrust)" = True ]; }
wait_for 90 trusted
# Helm deletes roles before the Pods that use them, so denied requests are expected in between.
uninstall() { echo "from $(date -u +%FT%T)" >>"$rights_taken"; "$tools/helm" uninstall roadstead --namespace "$system" --wait >/dev/null; }
reinstall_chart() { echo "until $(date -u +%FT%T)" >>"$rights_taken"; chart; }
# Later tests need the operator.
trap reinstall_chart EXIT
output=$(k delete registry images 2>&1) && { echo "a protected Registry was deleted"; exit 1; }
grep -q deletionProtection <<<"$output"
k patch registry images --type merge -p '{"spec":{"deletionProtection":false}}' >/dev/null
uninstall
# The registry keeps running without an operator.
expect "index Pods" "$(k get pods -l app.kubernetes.io/component=index -o name | wc -l)" 3
if [ -z "${KUBECONFIG_ONLY:-}" ]; then
    forgotten() { for node in $(nodes); do [ -z "$(docker exec "$node" ls /etc/containerd/certs.d)" ] || return 1; done; }
    wait_for 90 forgotten
    note "the configuration was removed from all nodes"
fi
k delete registry images --timeout=60s >/dev/null
only_claims() { ! k get all,secrets,configmaps,networkpolicies,poddisruptionbudgets,serviceaccounts -o name | grep -v 'configmap/kube-root-ca.crt\|serviceaccount/default\|secret/bucket' >/dev/null; }
wait_for 120 only_claims || { k get all,secrets,configmaps,networkpolicies,poddisruptionbudgets,serviceaccounts; exit 1; }
expect "claims" "$(k get persistentvolumeclaims -o name | wc -l)" 3
nothing_left() {
    local left
    left=$(kubectl get clusterroles,clusterrolebindings,validatingadmissionpolicies,validatingadmissionpolicybindings,namespaces -o name |
        grep -i roadstead | grep -v "namespace/$system\|namespace/$ns" || true)
    expect "remaining cluster-wide objects" "$left" ""
    # Helm leaves the namespace, which must be empty. Kubernetes deletes the lease together with the Pod that held it.
    no_lease() { [ -z "$(kubectl --namespace "$system" get leases -o name)" ]; }
    wait_for 30 no_lease
    left=$(kubectl --namespace "$system" get all,secrets,configmaps,serviceaccounts,roles,rolebindings,leases -o name |
        grep -v 'configmap/kube-root-ca.crt\|serviceaccount/default' || true)
    expect "remaining objects in the operator's namespace" "$left" ""
    kubectl get crd {registries,registrybackups,registryusers,registryrobots,registrypolicies,registryquotas,registryissuers,registryretentions,registrywebhooks,registryreleases}.roadstead.dev >/dev/null
}
nothing_left
# After a new installation, a Registry with the same name uses the remaining volumes.
reinstall_chart
{ small_index; echo '  nodes: { trust: true }'; } | registry images registry.example.test
wait_ready images 240
wait_for 90 trusted
# The order of docs/how-to/install.md: first the Registry, then its volumes, then the chart.
k delete registry images --timeout=60s >/dev/null
wait_for 120 only_claims || { k get all,secrets,configmaps,networkpolicies,poddisruptionbudgets,serviceaccounts; exit 1; }
expect "claims" "$(k get persistentvolumeclaims -o name | wc -l)" 3
if [ -z "${KUBECONFIG_ONLY:-}" ]; then wait_for 90 forgotten; fi
documented=$(sed -n 's/^kubectl -n images delete persistentvolumeclaims/delete persistentvolumeclaims/p' "$root/docs/how-to/install.md")
# shellcheck disable=SC2086
k $documented >/dev/null
expect "claims" "$(k get persistentvolumeclaims -o name | wc -l)" 0
uninstall
nothing_left
