# Sourced by the scripts of this folder: paths and shared functions.
# shellcheck disable=SC2034 # the scripts that source this file read the variables
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
. "$here/versions.sh"
cache="${XDG_CACHE_HOME:-$HOME/.cache}/roadstead/kind"
bin="$cache/bin"
dir="${CARGO_TARGET_DIR:-$root/target}/kind"
name=roadstead

say() { echo "kind: $*" >&2; }
fail() { say "$*"; exit 1; }
# Exit code 77 tells the caller to report its tests as skipped, with this line as the reason.
skip() { say "skipped: $*"; exit 77; }

# `begin` announces a step that takes a while; `done_in` prints its duration.
began=$SECONDS
begin() { began=$SECONDS; say "$*…"; }
done_in() { say "$*: $((SECONDS - began)) s"; }

# Waits until a command succeeds: wait_for SECONDS COMMAND…
# A call of kubectl costs about 0.1 s of processor time, so a long wait asks only once a second.
wait_for() {
    local deadline=$((SECONDS + $1)) waiting_since=$SECONDS
    shift
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { say "timed out waiting for: $*"; return 1; }
        if [ $((SECONDS - waiting_since)) -lt 3 ]; then sleep 0.2; else sleep 1; fi
    done
}

# Allows one script at a time to start a daemon, build an image or create a cluster. The lock is released when the script ends, so start
# processes that outlive it with 9>&-.
lock() {
    mkdir -p "$cache"
    exec 9>"$cache/lock"
    flock --nonblock 9 || { say "waiting for another script that uses the cache"; flock 9; }
}

packages() { # PROGRAM:PACKAGE…
    local pair missing=()
    for pair in "$@"; do command -v "${pair%%:*}" >/dev/null || missing+=("${pair##*:}"); done
    [ ${#missing[@]} -gt 0 ] || return 0
    [ "$(id -u)" = 0 ] || skip "could not install packages without root; install these and run this again: ${missing[*]}"
    command -v apt-get >/dev/null || skip "could not find apt-get; install these and run this again: ${missing[*]}"
    begin "installing ${missing[*]}"
    mkdir -p "$cache"
    # Waits for other apt processes, such as the unattended upgrade of a new machine.
    {
        apt-get -o DPkg::Lock::Timeout=300 update -qq &&
            DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends "${missing[@]}"
    } >"$cache/apt.log" 2>&1 || { tail -20 "$cache/apt.log" >&2; fail "could not install ${missing[*]} with apt-get"; }
    done_in "installed ${missing[*]}"
}

docker_answers() { timeout 30 docker info >/dev/null 2>&1; }

# Reads what `up` wrote about the cluster in DIR: its name, DOCKER_HOST and KUBECONFIG.
cluster_environment() {
    [ -e "$dir/env" ] || fail "could not find a cluster in $dir; run tests/kind/up"
    # shellcheck source=/dev/null
    . "$dir/env"
    name=$KIND_CLUSTER_NAME
}

nodes() { docker ps --all --filter "label=io.x-k8s.kind.cluster=$name" --format '{{.Names}}' | sort; }

install_kind() {
    if [ ! -x "$bin/kind-$KIND" ]; then
        begin "building kind $KIND"
        GOBIN="$bin/part" CGO_ENABLED=0 GOFLAGS=-trimpath go install "sigs.k8s.io/kind@v$KIND"
        mv "$bin/part/kind" "$bin/kind-$KIND"
        done_in "built kind"
    fi
    ln -sf "kind-$KIND" "$bin/kind"
}

# Copies kubectl out of the node image, so that it has the version of the cluster.
install_kubectl() { # IMAGE
    local container
    if [ ! -x "$bin/kubectl-$KUBERNETES" ]; then
        container=$(docker create --network none "$1")
        docker cp "$container:/usr/bin/kubectl" "$bin/kubectl.part" >/dev/null
        docker rm "$container" >/dev/null
        mv "$bin/kubectl.part" "$bin/kubectl-$KUBERNETES"
    fi
    ln -sf "kubectl-$KUBERNETES" "$bin/kubectl"
}
