# Sourced by the scripts that pull through a mirror. Starts one of docker.io, whose upstream is the HTTP registry. Sets:
#
#   mirror, hub_port    address:port of the mirror, and the port that serves only docker.io
#   plain               the digest of docker.io/library/plain:v1
# shellcheck disable=SC2034,SC2154 # checks.sh sets variables, and the scripts that source this file read them

# A client that gives up on the mirror goes on to Docker Hub. With this proxy that fails at once, and nothing leaves the machine.
export HTTPS_PROXY=http://127.0.0.1:1 HTTP_PROXY=http://127.0.0.1:1 NO_PROXY=127.0.0.1,localhost
export https_proxy=$HTTPS_PROXY http_proxy=$HTTP_PROXY no_proxy=$NO_PROXY

daemons=()
stop_daemons() {
    local pid
    for pid in "${daemons[@]}"; do kill "$pid" 2>/dev/null && wait "$pid" 2>/dev/null; done
    rm -rf "$work"
}
trap stop_daemons EXIT
daemon() { # LOG COMMAND…
    "${@:2}" >"$work/$1" 2>&1 &
    daemons=("$!" "${daemons[@]}")
}
soon() { # COMMAND…
    for _ in {1..600}; do "$@" >/dev/null 2>&1 && return; sleep 0.1; done
    "$@"
}

upstream=$HOST/$client
plain=$(digest_of "$IMAGES/plain")
crane push "$IMAGES/plain" "$upstream/library/plain:v1" >/dev/null 2>&1
hub_port=$(free_port)
echo "mirrors: [{name: docker.io, from: ['http://$upstream'], hosts: [':$hub_port']}]" >"$work/mirrors.yaml"
daemon mirror.log "$BINARY" serve --listen 127.0.0.1:0 --admin-listen 127.0.0.1:0 --data "$work/mirror" --set access.anonymous=pull \
    --set "mirrors.file=$work/mirrors.yaml" --set mirrors.private=127.0.0.1 --set "mirrors.listen=127.0.0.1:$hub_port"
soon grep -q 'listening on' "$work/mirror.log"
mirror=$(sed -n 's#^roadstead is listening on http://##p' "$work/mirror.log")

downloaded() { "$BINARY" mirror list --json --data "$work/mirror" | jq -c '.[] | [.storedBytes, .upstreamBytes]'; }

# Succeeds if the mirror has one copy of the image, and has downloaded each of its bytes once.
one_copy() {
    local bytes
    bytes=$(cat "$IMAGES"/plain/blobs/sha256/* | wc -c)
    soon prints "[$bytes,$bytes]" downloaded &&
        prints '["docker.io/library/plain"]' jq -c .repositories <(curl -s "http://$mirror/v2/_catalog")
}

# Writes the configuration of podman, skopeo and CRI-O.
registries_conf() {
    printf '[[registry]]\nlocation = "docker.io"\n[[registry.mirror]]\nlocation = "%s"\ninsecure = true\n' "$mirror/docker.io" >"$work/registries.conf"
}
