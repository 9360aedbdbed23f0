# Sourced by `run` before each test: shared functions. A test has its own namespace, $ns, and its own directory, $work.
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
e2e=$here/e2e
image=roadstead.test/roadstead:1
# The operator's binary, the same as in the image.
program=${CARGO_TARGET_DIR:-$root/target}/$([ "${PROFILE:-dev}" = dev ] && echo debug || echo "$PROFILE")/roadstead-operator
tools="${XDG_CACHE_HOME:-$HOME/.cache}/roadstead/bin"
# A new prefix for each run, since a registry rejects a bucket or prefix that belongs to another one.
prefix=$(date +%s)-$$
system=roadstead-system

note() { echo "    $*"; }
k() { kubectl --namespace "$ns" "$@"; }

# Installs or upgrades the chart, or the one in $chart_source: chart FLAG…
# shellcheck disable=SC2120 # the tests pass flags
chart() {
    "$tools/helm" upgrade --install roadstead "${chart_source:-$root/charts/roadstead}" --namespace "$system" --create-namespace \
        --set-string image.repository="${image%:*}" --set-string image.tag="${image##*:}" --set nodes.enabled=true --set 'nodes.hostnames={.example.test}' \
        --wait --timeout 3m "$@" >/dev/null
}

# Turns `uses.enabled` off again. An operator that still reports must not lose its right to list workloads.
stop_reports() {
    kubectl --namespace "$system" scale deployment/roadstead-operator --replicas=0 >/dev/null
    kubectl --namespace "$system" wait pods --selector app.kubernetes.io/name=roadstead-operator --for=delete --timeout=60s >/dev/null
    chart
}

# Replaces the operator and its CRDs by those of a release, until the test ends. The nodes must have its image.
use_released_operator() { # DIRECTORY_OF_THE_RELEASE
    # Helm changes roles before the Pods that use them, so denied requests are expected.
    echo "from $(date -u +%FT%T)" >>"$rights_taken"
    restore_operator() { chart; echo "until $(date -u +%FT%T)" >>"$rights_taken"; }
    trap restore_operator EXIT
    "$tools/helm" uninstall roadstead --namespace "$system" --wait >/dev/null
    kubectl get crd -o name | grep -F .roadstead.dev | xargs kubectl delete >/dev/null
    chart_source=$1/chart image=${image%:*}:${1##*/} chart
}

# Creates a Registry. Standard input is added to `spec`, so indent each line by two spaces. $anonymous is the access of anonymous
# clients, or `default` to leave the field out.
registry() { # NAME HOST
    write_registry "$@"
    k apply -f "$work/$1.yaml" >/dev/null
}
# Creates only the Secret of the bucket, and writes the Registry to $work/NAME.yaml.
write_registry() { # NAME HOST
    k create secret generic bucket --from-literal=accessKeyId=test --from-literal=secretAccessKey=testtest \
        --dry-run=client -o yaml | k apply -f - >/dev/null
    cat >"$work/$1.yaml" <<YAML
apiVersion: roadstead.dev/v1alpha1
kind: Registry
metadata:
  name: $1
spec:
  hostname: $2
  access: { $([ "${anonymous:-}" = default ] || echo "anonymous: ${anonymous:-Delete}") }
  exposure: { service: { type: NodePort } }
  storage:
    s3:
      bucket: registry
      prefix: $prefix/$ns-$1
      endpoint: http://s3.s3.svc:7070
      region: us-east-1
      pathStyle: true
      credentials: { secretName: bucket }
$(cat)
YAML
}
# Applies an object that belongs to the Registry `images`.
object() { # KIND NAME SPEC
    k apply -f - >/dev/null <<<"{apiVersion: roadstead.dev/v1alpha1, kind: $1, metadata: {name: $2}, spec: {registry: images, $3}}"
}
small_index() { echo '  index: { volume: { size: 1Gi } }'; }

# Print a field of a Registry by its JSONPath, and the status, reason or message of a condition.
field() { k get registry "$1" -o "jsonpath={$2}"; }
condition() { field "$1" ".status.conditions[?(@.type=='$2')].${3:-status}"; }
# Succeeds if the Registry is ready and its status describes the current spec. Reads the object once, since it may change between reads.
is_ready() { # NAME
    k get registry "$1" -o json | jq -e '
        def is(kind; what): any(.status.conditions[]?; .type == kind and .status == what);
        is("Ready"; "True") and is("Progressing"; "False") and is("Degraded"; "False")
            and .status.observedGeneration == .metadata.generation' >/dev/null
}
wait_ready() { # NAME [SECONDS]
    wait_for "${2:-180}" is_ready "$1" || { print_status "$1"; return 1; }
}
# Prints the Pod of the operator that is the leader.
operator_pod() { kubectl --namespace "$system" get lease roadstead-operator -o 'jsonpath={.spec.holderIdentity}'; }
print_status() {
    k get registry "$1" -o json | jq -c '.status.conditions[] | [.type, .status, .reason, .message]'
    k get pods -o wide
    kubectl --namespace "$system" logs "$(operator_pod)" --tail=15
}
leader() { field "$1" .status.index.leader; }
on_nodes() { for node in $(nodes); do docker exec "$node" "$@" || return 1; done; }
# Applies a jq filter to each Pod that is not terminating. After a rollout, old Pods stay for a while.
live_pods() { k get pods --selector "$1" -o json | jq -r ".items[] | select(.metadata.deletionTimestamp == null) | $2"; } # SELECTOR FILTER
registry_pods() { live_pods app.kubernetes.io/component=registry .metadata.name; }
pod_metric() { # POD NAME
    kubectl get --raw "/api/v1/namespaces/$ns/pods/$1:5002/proxy/metrics" | awk -v name="$2" '$1 == name { printf "%d\n", $2 }'
}
# Pulls a blob until each registry Pod has sent it.
serve_from_all() { # REPOSITORY DIGEST
    local pod before
    has_sent() { crane blob "$1@$2" >/dev/null && [ "$(pod_metric "$pod" roadstead_cache_sent_bytes_total)" -gt "$before" ]; }
    for pod in $(registry_pods); do
        before=$(pod_metric "$pod" roadstead_cache_sent_bytes_total)
        wait_for 90 has_sent "$1" "$2"
    done
}

# Opens a proxy to a Registry from outside the cluster, through its Service or another. Sets $proxy, a local port, and $ca, the file of its CA.
open_proxy() { # NAME [SERVICE]
    local port addresses
    port=$(k get service "${2:-$1}" -o 'jsonpath={.spec.ports[0].nodePort}')
    rm -f "$work/$1.port"
    addresses=$(kubectl get nodes -o 'jsonpath={range .items[*]}{.status.addresses[?(@.type=="InternalIP")].address}{"\n"}{end}' | sed "s/\$/:$port/" | paste -sd,)
    python3 "$e2e/outside.py" "$addresses" "$work/$1.port" &
    echo $! >>"$work/pids"
    wait_for 10 test -s "$work/$1.port"
    proxy=$(cat "$work/$1.port")
    ca=$work/$1.crt
    save_ca "$1"
}
save_ca() { k get configmap "$1-ca" -o 'jsonpath={.data.ca\.crt}' >"$work/$1.crt"; }
crane() { DOCKER_CONFIG=$work/docker HTTPS_PROXY=http://127.0.0.1:$proxy SSL_CERT_FILE=$ca "$tools/crane" "$@"; }
# Prints the HTTP status of a request through the proxy.
status_of() { curl --silent --output /dev/null --write-out '%{http_code}' --proxy "http://127.0.0.1:$proxy" --noproxy '' --cacert "$ca" "$@"; } # URL CURL_FLAG…
# Runs the command line client against HOST, with the credentials in ROADSTEAD_USER and ROADSTEAD_PASSWORD.
cli() { # HOST COMMAND…
    local host=$1
    shift
    HTTPS_PROXY=http://127.0.0.1:$proxy "${program%-operator}" "$@" --url "https://$host" --ca "$ca"
}

# Starts clients that push until `stop_traffic`, which checks every acknowledged push and sets $statistics to the statistics.
start_traffic() { # HOST [FLAG…]
    host=$1 traffic_flags=("${@:2}")
    python3 "$e2e/traffic.py" push --proxy "$proxy" --host "$host" --ca "$ca" --log "$work/pushed" "${traffic_flags[@]}" >"$work/traffic" 2>&1 &
    traffic=$!
    echo $traffic >>"$work/pids"
    wait_for 60 test -s "$work/pushed"
}
stop_traffic() {
    kill -TERM "$traffic"
    wait "$traffic"
    statistics=$(tail -1 "$work/traffic")
    note "pushed: $statistics"
    python3 "$e2e/traffic.py" check --proxy "$proxy" --host "$host" --ca "$ca" --log "$work/pushed" "${traffic_flags[@]}"
}
stop_clients() {
    [ ! -e "$work/pids" ] || while read -r pid; do kill "$pid" 2>/dev/null || true; done <"$work/pids"
}
statistic() { jq -r ".$1" <<<"$statistics"; }
pushed() { grep -c digest "$work/pushed"; }
# Succeeds if 20 more pushes were acknowledged than the given number.
pushed_since() { [ "$(pushed)" -gt $(($1 + 20)) ]; }

# Stops the traffic, which must have had readers, and fails if any push or pull failed.
stop_traffic_without_failures() {
    stop_traffic
    expect "failed pushes and pulls" "$(statistic 'failed + .failed_pulls')" 0
    [ "$(statistic pulled)" -gt 0 ]
}

# Waits until all Pods of the namespace run an image, the Registry is ready, and pushes continue.
wait_rolled() { # NAME IMAGE
    rolled() {
        [ "$(k get pods -o json | jq -r '[.items[].spec.containers[0].image] | unique | join(" ")')" = "$2" ] && is_ready "$1"
    }
    wait_for 400 rolled "$@" || { print_status "$1"; return 1; }
    wait_for 60 pushed_since "$(pushed)"
    note "all Pods run $2, and pushes continue"
}

# Pushes an image that a Pod can run.
push_app() { # NAME HOST/NAME:TAG
    crane push "$probe" "$2"
}
# Creates a Deployment that runs an image, with its Pods spread over the nodes.
run_app() { # NAME IMAGE REPLICAS
    cat <<YAML | k apply -f - >/dev/null
apiVersion: apps/v1
kind: Deployment
metadata: { name: $1 }
spec:
  replicas: $3
  selector: { matchLabels: { app: $1 } }
  template:
    metadata: { labels: { app: $1 } }
    spec:
      securityContext: { runAsNonRoot: true, runAsUser: 65532, seccompProfile: { type: RuntimeDefault } }
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: { app: $1 } } }
      containers:
        - name: app
          image: $2
          imagePullPolicy: Always
          args: [wait]
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
YAML
}

expect() { # WHAT ACTUAL EXPECTED
    [ "$2" = "$3" ] || { echo "$1: got $2, expected $3"; return 1; }
}
at_most() { # WHAT ACTUAL LIMIT
    awk "BEGIN { exit !($2 <= $3) }" || { echo "$1: got $2, expected at most $3"; return 1; }
}
