# Each validation rule of the custom resources accepts a valid object and rejects an invalid one with its message
base='{"apiVersion":"roadstead.dev/v1alpha1","kind":"Registry","metadata":{"name":"a"},"spec":{"hostname":"a.example.test","paused":true,"storage":{"s3":{"bucket":"bucket"}}}}'
claim='{"replicas":1,"index":{"replicas":1},"storage":{"s3":null,"claim":{"size":"1Gi"}}}'
checked=0
merged() { jq -c --argjson change "$1" '. * $change | del(..|nulls)' <<<"${2:-$base}"; }
create() { k create --dry-run=server -f - <<<"$1" 2>&1; }
accepts() { # CHANGE
    create "$(merged "$1")" >/dev/null || { echo "rejected: $1"; create "$(merged "$1")"; return 1; }
}
rejects() { # CHANGE MESSAGE
    local output
    output=$(create "$(merged "$1")") && { echo "accepted: $1"; return 1; }
    grep -qF "$2" <<<"$output" || { echo "$1: $output"; return 1; }
    checked=$((checked + 1))
    echo "$output" >>"$work/rejections"
}
spec() { jq -c '{spec: .}' <<<"$1"; }
with_claim() { jq -c --argjson claim "$claim" '{spec: ($claim * .)}' <<<"$1"; }

accepts '{"metadata":{"name":"a123456789012345678901234567890123456789"}}'
rejects '{"metadata":{"name":"a1234567890123456789012345678901234567890"}}' "the name may have at most 40 characters"
rejects '{"metadata":{"name":"a.b"}}' "the name must start with a letter and contain no dots"
rejects '{"metadata":{"name":"a-index"}}' "the name may not end in -index or -metrics"
rejects '{"metadata":{"name":"a-metrics"}}' "the name may not end in -index or -metrics"
accepts "$(with_claim '{}')"
rejects "$(with_claim '{"replicas":2}')" "set replicas to 1"
rejects "$(with_claim '{"index":{"replicas":3}}')" "set index.replicas to 1"
rejects "$(with_claim '{"autoscaling":{"maxReplicas":3}}')" "remove autoscaling"
accepts "$(spec '{"cache":{"size":"1Gi"}}')"
rejects "$(with_claim '{"cache":{"size":"1Gi"}}')" "only a registry on storage.s3 has a cache"
accepts "$(spec '{"bootstrap":{"archive":{}}}')"
rejects "$(with_claim '{"bootstrap":{"archive":{}}}')" "a registry on storage.claim cannot be restored from a backup"
accepts "$(spec '{"autoscaling":{"minReplicas":2,"maxReplicas":2}}')"
rejects "$(spec '{"autoscaling":{"minReplicas":3,"maxReplicas":2}}')" "minReplicas must not be larger than maxReplicas"
accepts "$(spec '{"bootstrap":{"backup":"before"}}')"
rejects "$(spec '{"bootstrap":{"backup":"before","archive":{}}}')" "set either bootstrap.backup or bootstrap.archive"
rejects "$(spec '{"bootstrap":{}}')" "set either bootstrap.backup or bootstrap.archive"
accepts "$(spec '{"exposure":{"service":{"type":"NodePort","nodePort":31234}}}')"
rejects "$(spec '{"exposure":{"service":{"nodePort":31234}}}')" "nodePort requires the type NodePort"
accepts "$(spec '{"exposure":{"service":{"type":"LoadBalancer","loadBalancerSourceRanges":["203.0.113.0/24"],"externalTrafficPolicy":"Local"}}}')"
rejects "$(spec '{"exposure":{"service":{"externalTrafficPolicy":"Local"}}}')" "externalTrafficPolicy requires the type LoadBalancer or NodePort"
rejects "$(spec '{"exposure":{"service":{"type":"NodePort","loadBalancerSourceRanges":["203.0.113.0/24"]}}}')" "loadBalancerSourceRanges requires the type LoadBalancer"
for size in 1 3 5; do accepts "$(spec "{\"index\":{\"replicas\":$size}}")"; done
for size in 0 2 4 7; do rejects "$(spec "{\"index\":{\"replicas\":$size}}")" "an index has 1, 3 or 5 nodes"; done
for size in 512Mi 10Gi 1e10 '1.5Gi' 10GiB '20 GB'; do accepts "$(spec "{\"index\":{\"volume\":{\"size\":\"$size\"}}}")"; done
for size in 0 -1 1Mi 10GiBs much ''; do rejects "$(spec "{\"index\":{\"volume\":{\"size\":\"$size\"}}}")" "spec.index.volume.size"; done
rejects "$(spec '{"storage":{"claim":{}}}')" "set either storage.s3 or storage.claim"
rejects "$(spec '{"storage":{"s3":null}}')" "set either storage.s3 or storage.claim"
accepts "$(spec '{"tls":{"secretName":"mine"}}')"
rejects "$(spec '{"tls":{"secretName":"mine","certManager":{"issuerRef":{"name":"i"}}}}')" "set either tls.secretName or tls.certManager"
for host in a a.b-c.d 1.example; do accepts "$(spec "{\"hostname\":\"$host\"}")"; done
for host in A a_b a..b -a a:5000 'a/b'; do rejects "$(spec "{\"hostname\":\"$host\"}")" spec.hostname; done
rejects "$(spec '{"hostname":"registry.example.test:5000"}')" "hostname must not have a port"
rejects "$(spec '{"hostname":"https://registry.example.test"}')" "hostname must be a DNS name only"
rejects "$(spec '{"hostname":"Registry.example.test"}')" "hostname must be a DNS name in lower case"
rejects "$(spec '{"storage":{"s3":{"bucket":"My_Bucket"}}}')" "for any other name, set pathStyle to true"
accepts "$(spec '{"storage":{"s3":{"bucket":"My_Bucket","pathStyle":true}}}')"
rejects "$(spec '{"storage":{"s3":{"endpoint":"ftp://a"}}}')" spec.storage.s3.endpoint
rejects "$(spec '{"nodes":{"certsDirectory":"/etc"}}')" spec.nodes.certsDirectory
accepts "$(spec '{"mirrors":[{"name":"docker.io"}],"nodes":{"trust":true,"mirrors":["docker.io"]}}')"
rejects "$(spec '{"nodes":{"mirrors":["docker.io"]}}')" "nodes.mirrors needs nodes.trust"
rejects "$(spec '{"nodes":{"trust":true,"mirrors":["../a"]}}')" spec.nodes.mirrors
accepts "$(spec '{"nodes":{"trust":true,"peers":"Spegel"}}')"
rejects "$(spec '{"nodes":{"peers":"Spegel"}}')" "nodes.peers needs nodes.trust"
rejects "$(spec '{"nodes":{"trust":true,"peers":"Dragonfly","certsDirectory":"/etc/containers/certs.d"}}')" "nodes.peers works only with containerd"
rejects "$(spec '{"mirrors":[{"name":"docker.io"},{"name":"docker.io"}]}')" "Duplicate value"
ldap() { jq -c '{spec: {access: {ldap: ({url: "ldaps://a", userBase: "b"} * .)}}}' <<<"$1"; }
accepts "$(ldap '{}')"
accepts "$(ldap '{"url":"ldap://a:389","startTls":true,"bindDn":"c","bindPassword":{"secretName":"s"}}')"
rejects "$(ldap '{"url":"ldap://a"}')" "passwords must be encrypted in transit"
rejects "$(ldap '{"bindDn":"c"}')" "set both bindDn and bindPassword"
rejects "$(ldap '{"bindPassword":{"secretName":"s"}}')" "set both bindDn and bindPassword"
for url in https://a 'ldaps://a/b' 'ldaps://u@a'; do rejects "$(ldap "{\"url\":\"$url\"}")" spec.access.ldap.url; done
accepts "$(spec '{"access":{"kubernetes":{"rbac":true}}}')"
rejects "$(spec '{"access":{"kubernetes":{"audience":""}}}')" spec.access.kubernetes.audience

# Which fields can be changed.
kind=registry
k create -f - >/dev/null <<<"$(merged "$(spec '{"storage":{"s3":{"prefix":"p"}},"index":{"volume":{"size":"2Gi","storageClassName":"standard"}}}')")"
allows_change() { k patch $kind a --type merge --dry-run=server -p "$(spec "$1")" >/dev/null; }
rejects_change() { # CHANGE MESSAGE
    local output
    output=$(k patch $kind a --type merge --dry-run=server -p "$(spec "$1")" 2>&1) && { echo "accepted: $1"; return 1; }
    grep -qF "$2" <<<"$output" || { echo "$1: $output"; return 1; }
    checked=$((checked + 1))
    echo "$output" >>"$work/rejections"
}
allows_change '{"hostname":"b.example.test"}'
allows_change '{"hostname":"b.example.test","nodes":{"trust":true}}'
k patch registry a --type merge -p '{"spec":{"nodes":{"trust":true}}}' >/dev/null
rejects_change '{"hostname":"b.example.test"}' "set nodes.trust to false before changing it"
rejects_change '{"nodes":{"certsDirectory":"/other/certs.d"}}' "set nodes.trust to false before changing certsDirectory"
allows_change '{"nodes":{"trust":false,"certsDirectory":"/other/certs.d"}}'
allows_change '{"index":{"volume":{"size":"3Gi"}}}'
allows_change '{"index":{"volume":{"size":"1Gi"}}}'
allows_change '{"index":{"volume":{"storageClassName":"other"}}}'
allows_change '{"storage":{"s3":{"endpoint":"https://other.example.test"}}}'
rejects_change '{"storage":{"s3":{"bucket":"other"}}}' "the bucket cannot be changed"
rejects_change '{"storage":{"s3":{"prefix":"other"}}}' "the prefix cannot be changed"
rejects_change '{"bootstrap":{"archive":{}}}' "it cannot be added later"
rejects_change "$claim" "the storage type cannot be changed"
allows_change '{"index":{"replicas":5}}'
k create -f - >/dev/null <<<"$(merged '{"metadata":{"name":"b"},"spec":{"bootstrap":{"backup":"x"}}}')"
output=$(k patch registry b --type merge --dry-run=server -p '{"spec":{"bootstrap":{"backup":"y"}}}' 2>&1) && { echo "bootstrap was changed"; exit 1; }
grep -qF "it cannot be changed later" <<<"$output"
echo "$output" >>"$work/rejections"
# It can be removed only after the registry was restored.
output=$(k patch registry b --type json --dry-run=server -p '[{"op":"remove","path":"/spec/bootstrap"}]' 2>&1) && { echo "bootstrap was removed too early"; exit 1; }
grep -qF "bootstrap can be removed once" <<<"$output"
k patch registry b --subresource status --type merge -p '{"status":{"index":{"bootstrapped":true}}}' >/dev/null
k patch registry b --type json --dry-run=server -p '[{"op":"remove","path":"/spec/bootstrap"}]' >/dev/null
echo "$output" >>"$work/rejections"
checked=$((checked + 1))

base='{"apiVersion":"roadstead.dev/v1alpha1","kind":"RegistryBackup","metadata":{"name":"a"},"spec":{"registry":"none"}}'
accepts '{"spec":{"schedule":"*/5 3 * * 1-5"}}'
accepts '{"spec":{"schedule":"@daily","verify":"@weekly"}}'
rejects '{"spec":{"schedule":"daily"}}' spec.schedule
rejects '{"metadata":{"name":"a.b"}}' "the name must not contain dots"
rejects '{"metadata":{"name":"a123456789012345678901234567890123456789012345678901"}}' "the name may have at most 51 characters"
rejects '{"spec":{"retention":{"count":-1}}}' spec.retention.count
k create -f - >/dev/null <<<"$base"
kind=registrybackup
rejects_change '{"registry":"other"}' "the registry of a backup cannot be changed"
rejects_change '{"schedule":"0 3 * * *"}' "a single backup cannot become a schedule"
# Users, robots and policies.
name_of() { printf '{"metadata":{"name":"%s"}}' "$(printf 'a%.0s' $(seq "$1"))"; }
base='{"apiVersion":"roadstead.dev/v1alpha1","kind":"RegistryUser","metadata":{"name":"a"},"spec":{"registry":"none","passwordSecret":{"name":"s"}}}'
accepts "$(name_of 64)"
rejects "$(name_of 65)" "the name of an account has at most 64 characters"
accepts "$(jq -c '. * {spec: {username: "alice"}}' <<<"$(name_of 65)")"
for name in a a.b a-b a_b a__b a--b 7; do accepts "$(spec "{\"username\":\"$name\"}")"; done
for name in A a. .a a/b a@b 'a b' ''; do rejects "$(spec "{\"username\":\"$name\"}")" spec.username; done
rejects "$(spec '{"passwordSecret":{"name":"S"}}')" spec.passwordSecret.name
accepts "$(spec '{"passwordSecret":{"name":null,"secretName":"s"}}')"
rejects "$(spec '{"passwordSecret":{"secretName":"s"}}')" "name the Secret with either name or secretName"
rejects "$(spec '{"groups":["dev","dev"]}')" Duplicate
rejects "$(spec '{"groups":["Dev"]}')" 'spec.groups[0]'
k create -f - >/dev/null <<<"$base"
kind=registryuser
allows_change '{"groups":["dev"],"administrator":true,"disabled":true,"passwordSecret":{"name":"other","key":"k"}}'
rejects_change '{"registry":"other"}' "the registry of a user cannot be changed"
rejects_change '{"username":"b"}' "an account cannot be renamed: create another RegistryUser"

base='{"apiVersion":"roadstead.dev/v1alpha1","kind":"RegistryRobot","metadata":{"name":"a"},"spec":{"registry":"none"}}'
accepts "$(name_of 63)"
rejects "$(name_of 64)" "the name may have at most 63 characters"
accepts "$(spec '{"grants":[{"repositories":"team/**","role":"create"},{"repositories":"b","verbs":["pull","overwrite"]}]}')"
rejects "$(spec '{"grants":[{"repositories":"a"}]}')" "a grant must have either a role or verbs"
rejects "$(spec '{"grants":[{"repositories":"a","role":"pull","verbs":["pull"]}]}')" "a grant must have either a role or verbs"
rejects "$(spec '{"grants":[{"repositories":"a","role":"own"}]}')" 'spec.grants[0].role'
accepts "$(spec '{"grants":[{"repositoryList":["a","b/**"],"role":"Pull"}],"pullSecret":{"secretName":"s"}}')"
rejects "$(spec '{"grants":[{"role":"pull"}]}')" "a grant must have either repositories"
rejects "$(spec '{"pullSecret":{"name":"s","secretName":"s"}}')" "name and secretName mean the same"
for time in 10m 600s 24h 1h30m 8760h 7d '2 weeks'; do accepts "$(spec "{\"pullSecret\":{\"rotate\":\"$time\"}}")"; done
for time in 9m 599s 8761h; do rejects "$(spec "{\"pullSecret\":{\"rotate\":\"$time\"}}")" "rotate must be at least 10m and at most 8760h"; done
for time in 1y '' 24 -1h; do rejects "$(spec "{\"pullSecret\":{\"rotate\":\"$time\"}}")" spec.pullSecret.rotate; done
rejects "$(spec '{"pullSecret":{"namespaces":["a","a"]}}')" Duplicate
rejects "$(spec '{"pullSecret":{"namespaces":["a.b"]}}')" 'spec.pullSecret.namespaces[0]'
k create -f - >/dev/null <<<"$base"
kind=registryrobot
allows_change '{"disabled":true,"grants":[{"repositories":"a","role":"pull"}],"pullSecret":{"namespaces":["a","b"]}}'
rejects_change '{"registry":"other"}' "the registry of a robot cannot be changed"
rejects_change '{"robotName":"b"}' "an account cannot be renamed: create another RegistryRobot"

base='{"apiVersion":"roadstead.dev/v1alpha1","kind":"RegistryPolicy","metadata":{"name":"a"},"spec":{"registry":"none"}}'
accepts "$(name_of 64)"
rejects "$(name_of 65)" "the name may have at most 64 characters"
rule() { jq -c '{spec: {rules: [{subjects: ["everyone"], repositories: ["a"]} * .]}}' <<<"$1"; }
for fields in '{"role":"push"}' '{"allow":["pull"]}' '{"deny":["delete","admin"]}'; do accepts "$(rule "$fields")"; done
for fields in '{}' '{"role":"push","allow":["pull"]}' '{"allow":["pull"],"deny":["push"]}'; do rejects "$(rule "$fields")" "a rule must have exactly one of role, allow and deny"; done
rejects "$(rule '{"role":"push","subjects":[]}')" 'spec.rules[0].subjects'
rejects "$(rule '{"allow":["own"]}')" 'spec.rules[0].allow[0]'
accepts "$(spec '{"description":"d","writeOnce":[{"repositories":["releases/**"],"tags":["v*"]}]}')"
rejects "$(spec '{"writeOnce":[{"repositories":["releases/**"],"tags":[]}]}')" 'spec.writeOnce[0].tags'
k create -f - >/dev/null <<<"$base"
kind=registrypolicy
allows_change '{"description":"other"}'
rejects_change '{"registry":"other"}' "the registry of a policy cannot be changed"
object() { base=$(jq -c --arg kind "$1" '{apiVersion: "roadstead.dev/v1alpha1", kind: $kind, metadata: {name: "ab"}, spec: (. + {registry: "none"})}' <<<"$2"); }
object RegistryQuota '{"repositories":"a/**","bytes":"1Gi"}'
accepts "$(spec '{"bytes":1000}')"
rejects "$(name_of 65)" "it is also the name of the quota"
rejects "$(spec '{"bytes":null}')" "a quota needs bytes, tags or both"
merged "$(name_of 1)" | k create -f - >/dev/null
kind=registryquota
allows_change '{"tags":1}'
rejects_change '{"registry":"other"}' "the registry cannot be changed"
object RegistryIssuer '{"issuer":"https://a","audiences":["a"],"rules":[{"claims":{}}]}'
accepts '{}'
rejects '{"metadata":{"name":"a-b"}}' "the name must be 2 to 32 lower-case letters"
object RegistryRetention '{"repositories":["a"],"remove":[{"tags":["*"],"beyondNewest":1}]}'
expect "the default mode" "$(k create --dry-run=server -f - -o 'jsonpath={.spec.mode}' <<<"$base")" Report
without_value=$(jq -c '.spec.remove[0].idleFor = null' <<<"$base")
expect "a condition without a value reaches the operator" "$(k create --dry-run=server -f - -o json <<<"$without_value" | jq '.spec.remove[0] | has("idleFor")')" true
rejects "$(name_of 65)" "it is also the name of the retention"
rejects "$(spec '{"remove":[{"tags":["*"]}]}')" "a rule needs idleFor, beyondNewest or both"
object RegistryWebhook '{"repositories":["a"],"url":"https://a"}'
accepts "$(spec '{"url":null,"secretName":"a","events":["tag.deleted"]}')"
rejects "$(name_of 65)" "it is also the name of the webhook"
rejects "$(spec '{"url":null}')" "a webhook needs url"
object RegistryRelease '{"moves":[{"from":"a:1","to":"b:1"}]}'
accepts '{}'
rejects "$(name_of 65)" "it is also the name of the release"
# This test has seen every message of the schema.
kubectl get crd {registries,registrybackups,registryusers,registryrobots,registrypolicies,registryquotas,registryissuers,registryretentions,registrywebhooks,registryreleases}.roadstead.dev -o json |
    jq -r '.. | .["x-kubernetes-validations"]? // empty | .[].message' | sort -u >"$work/messages"
while read -r message; do
    grep -qF -- "$message" "$work/rejections" || { echo "no object was rejected with: $message"; exit 1; }
done <"$work/messages"
note "$checked objects were rejected, each with its message"
