# The chart, operator and image of the previous release are upgraded without a failed push or pull, and can be rolled back until the level rises
old=${image%:*}:427da0d5
[ -n "$released" ] || { note "skipped: could not build 427da0d5; see tests/kind/released"; exit 0; }
use_released_operator

echo '  index: { volume: { size: 1Gi }, featureLevel: Manual }' | registry images registry.example.test
k create secret generic alice --from-literal=password='a long password' >/dev/null
k apply -f - >/dev/null <<YAML
apiVersion: roadstead.dev/v1alpha1
kind: RegistryUser
metadata: { name: alice }
spec: { registry: images, administrator: true, passwordSecret: { name: alice } }
YAML
wait_ready images
k wait registryuser/alice --for=condition=Ready --timeout=2m >/dev/null
open_proxy images
push_app app registry.example.test/team/app:1
digest=$(crane digest registry.example.test/team/app:1)
has_everything() { # LEVEL
    expect "the feature level" "$(field images .status.index.featureLevel)" "$1"
    expect "the first image" "$(crane digest registry.example.test/team/app:1)" "$digest"
    crane validate --remote registry.example.test/team/app:1 >/dev/null
    ROADSTEAD_USER=alice ROADSTEAD_PASSWORD='a long password' cli registry.example.test user show alice >/dev/null
}
# As in docs/how-to/upgrade.md.
upgrade() {
    "$tools/helm" upgrade roadstead "$root/charts/roadstead" --namespace "$system" --reset-then-reuse-values \
        --set-string image.tag="${image##*:}" --wait --timeout 3m >/dev/null
    wait_rolled images "$image"
}
# Each step has its own repository, since the check expects one writer for each tag.
begin_traffic() { rm -f "$work/pushed"; start_traffic registry.example.test --readers 2 --name "team/$1"; }

begin_traffic upgrade
upgrade
stop_traffic_without_failures
has_everything 10

begin_traffic rollback
"$tools/helm" rollback roadstead --namespace "$system" --wait --timeout 3m >/dev/null
wait_rolled images "$old"
stop_traffic_without_failures
has_everything 10

begin_traffic raise
upgrade
k patch registry images --type merge -p '{"spec":{"index":{"featureLevel":"Automatic"}}}' >/dev/null
level=$("$program" --version | sed 's/.* to \([0-9]*\))$/\1/')
is_raised() { [ "$(field images .status.index.featureLevel)" = "$level" ]; }
wait_for 120 is_raised
wait_for 60 pushed_since "$(pushed)"
stop_traffic_without_failures
has_everything "$level"
