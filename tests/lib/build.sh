# Sourced by scripts that compile the registry for tests.
#
# Builds select the whole workspace (`--workspace`, then the targets): cargo unifies the features of all selected packages, so each
# dependency is compiled once.
# shellcheck disable=SC2034 # the scripts that source this file read the variables

# The simulation runs tokio with a seed, which tokio supports only with this flag. Cargo compiles all dependencies again for it.
enable_simulation() {
    [[ ${RUSTFLAGS:-} = *tokio_unstable* ]] || export RUSTFLAGS="${RUSTFLAGS:+$RUSTFLAGS }--cfg tokio_unstable"
}

# Builds report what `cargo clippy` would. They also produce binaries, so one build serves the checks and the tests.
enable_lints() {
    command -v clippy-driver >/dev/null || { echo "could not find clippy; install it with 'rustup component add clippy'" >&2; exit 1; }
    export RUSTC_WORKSPACE_WRAPPER=clippy-driver
}

# Sets roadstead to the binary under test: $ROADSTEAD, or a new build in the repository $root. An existing binary is not reused, since
# the last build may have fault injection or simulation enabled.
build_registry() {
    # shellcheck disable=SC2154
    [ -n "${ROADSTEAD:-}" ] || (cd "$root" && cargo build --quiet --locked --workspace --bin roadstead)
    roadstead=${ROADSTEAD:-${CARGO_TARGET_DIR:-$root/target}/debug/roadstead}
}

# Enables fail points, deliberate bugs and the next feature level.
FEATURES_OF_CRASHES=roadstead/failpoints,roadstead/mutants,roadstead/next-level

# Sets FAULTY to the binary with these features, unless it is set. The ordinary one is put back in its place.
build_faulty() {
    local build=(cargo build --locked --workspace --bin roadstead --quiet) target
    [ -z "${FAULTY:-}" ] || return 0
    target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
    export FAULTY=$target/faulty/roadstead
    "${build[@]}" --features "$FEATURES_OF_CRASHES" && install -D "$target/debug/roadstead" "$FAULTY" && "${build[@]}"
}
