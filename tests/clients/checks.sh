# Sourced by the script of each client. `run` sets:
#
#   HOST, TLS_HOST     address:port of a registry over HTTP and of one over TLS
#   CERT, KEY, CA      files: the certificate of the TLS registry, its key and its CA
#   IMAGES             a directory with OCI layouts
#   TOOLS              the directory of the client programs
#   PID                the process id of the HTTP registry

set -uo pipefail

work=$(mktemp -d "${TMPDIR:-/tmp}/roadstead-client.XXXXXX")
trap 'rm -rf "$work"' EXIT
# Clients store credentials, caches and settings in the test directory instead of the user's home.
export HOME=$work XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache XDG_DATA_HOME=$work/data PATH=$TOOLS:$PATH
client=$(basename "$0")
passed=0 failed=0

# Runs a command that must succeed: check RULE COMMAND…
check() {
    local rule=$1
    shift
    if "$@" >"$work/output" 2>&1; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        echo "$client: FAILED: $rule"
        echo "  $*"
        printf '%s\n' "$(tail -15 "$work/output")" | sed 's/^/  | /'
    fi
}

# Runs a command that must fail: refused RULE COMMAND…
refused() {
    local rule=$1
    shift
    check "$rule" not "$@"
}
not() { ! "$@"; }

# Retries a command until it succeeds, for at most a minute.
eventually() {
    local deadline=$((SECONDS + 60))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || return 1
        sleep 0.1
    done
}

# Pushes an image with a random layer, and prints its digest: push_random IMAGE
push_random() {
    local files
    files=$(mktemp -d -p "$work")
    head -c 3M /dev/urandom >"$files/content"
    tar --create --file "$files/layer.tar" --directory "$files" content
    crane append --oci-empty-base --new_layer "$files/layer.tar" --new_tag "$1" >/dev/null && crane digest "$1"
}

# Pushes the image or database that a script of tests/scanning writes: push_generated IMAGE SCRIPT ARGUMENT…
scanning=$(cd "$(dirname "$0")" && pwd)/../scanning
push_generated() {
    rm -rf "$work/layout"
    python3 "$scanning/$2" "${@:3:$#-3}" "$work/layout" "${@: -1}" >/dev/null && crane push "$work/layout" "$1" >/dev/null 2>&1
}

# Succeeds if an image has this digest, and all its layers have theirs: is_intact IMAGE DIGEST
is_intact() { prints "$2" crane digest "$1" && crane validate --remote "$1"; }

# Succeeds if a command prints exactly this text: prints EXPECTED COMMAND…
prints() {
    local expected=$1 actual
    shift
    actual=$("$@") || return 1
    [ "$actual" = "$expected" ] || { echo "expected: $expected"; echo "actual:   $actual"; return 1; }
}

# Succeeds if a command fails and prints these words: says WORDS COMMAND…
says() { ! "${@:2}" >"$work/said" 2>&1 && cat "$work/said" && grep -qF -- "$1" "$work/said"; }

# Prints the digest of the only image in a layout.
digest_of() { jq -r '.manifests[0].digest' "$1/index.json"; }

# Succeeds if every blob of a layout is also in another one: same_blobs LAYOUT OTHER
same_blobs() {
    local blob
    for blob in "$1"/blobs/*/*; do
        cmp "$blob" "$2/blobs/${blob#"$1"/blobs/}" || return 1
    done
}

# Print a manifest or blob from the registry, and the HTTP status of a request.
fetch() { curl -sf -H 'Accept: */*' "http://$HOST/v2/$1"; }
status() { curl -s -o /dev/null -w '%{http_code}' "$@"; }

# Succeeds if the registry returns the content of a file: served PATH FILE
served() { fetch "$1" | cmp - "$2"; }

# Prints the results. Each script ends with this.
done_checking() {
    echo "$client: $passed passed, $failed failed"
    [ "$failed" = 0 ]
}
