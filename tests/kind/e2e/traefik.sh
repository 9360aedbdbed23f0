# Sourced by tests with the real Traefik, whose image is roadstead.test/traefik:1.
# shellcheck disable=SC2154 # `run` sets the variables

# Traefik starts only when all of its kinds exist. It checks their fields itself.
traefik_kinds() {
    local kind
    for kind in IngressRoute IngressRouteTCP IngressRouteUDP Middleware MiddlewareTCP ServersTransport ServersTransportTCP TLSOption TLSStore TraefikService; do
        jq -n --arg kind "$kind" --arg plural "${kind,,}s" '{
            apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition", metadata: {name: "\($plural).traefik.io"},
            spec: {group: "traefik.io", scope: "Namespaced", names: {$kind, $plural}, versions: [{name: "v1alpha1", served: true, storage: true,
                schema: {openAPIV3Schema: {type: "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}'
    done
}
traefik_objects() { sed "s/NAMESPACE/$ns/" "$here/manifests/traefik.yaml"; }

# Runs Traefik in the namespace of the test, behind the Service `traefik`, until the test ends.
start_traefik() {
    trap 'traefik_objects | k delete -f - --wait=false >/dev/null; traefik_kinds | kubectl delete -f - --wait=false >/dev/null' EXIT
    traefik_kinds | kubectl apply -f - >/dev/null
    traefik_objects | k apply -f - >/dev/null
}
