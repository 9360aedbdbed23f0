# `helm test` pushes to a registry in another namespace, pulls from it and prints its log
small_index | registry images registry.example.test
wait_ready images
chart --set test.registry=images --set test.namespace="$ns"
trap chart EXIT
"$tools/helm" test roadstead --namespace "$system" --timeout 3m --logs >"$work/test"
grep -q 'pulled the image again' "$work/test" || { cat "$work/test"; exit 1; }
# Helm leaves the Pod, also when it uninstalls the chart: see docs/how-to/uninstall.md.
kubectl --namespace "$system" delete pod roadstead-test >/dev/null
