# Sourced by tests that need distribution, the CNCF registry.

# Starts it with its storage in DIRECTORY/registry. Sets `source` to its address, and `distribution` to its process id.
start_distribution() { # DIRECTORY [IP]
    cat >"$1/config.yml" <<END
version: 0.1
storage: {filesystem: {rootdirectory: "$1/registry"}}
http: {addr: "${2:-127.0.0.1}:0"}
END
    env OTEL_TRACES_EXPORTER=none registry serve "$1/config.yml" >"$1/registry.log" 2>&1 &
    # shellcheck disable=SC2034 # the caller stops it
    distribution=$!
    for _ in {1..200}; do
        sleep 0.1
        source=$(sed -n 's/.*listening on \([0-9.:]*\).*/\1/p' "$1/registry.log")
        [ -z "$source" ] || return 0
    done
    cat "$1/registry.log"
    return 1
}
