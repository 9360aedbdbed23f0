# Nodes without a way to Docker Hub start Pods from its images through a mirror, and again when the upstream is gone
# A second Registry plays Docker Hub. Its image `library/app` is public, and `team/private` needs an account.
{ small_index; echo '  replicas: 1'; } | sed 's/index: { /&replicas: 1, /' | anonymous=Nothing registry hub hub.example.test
wait_ready hub
open_proxy hub
host=hub.example.test
offered() { k get secret hub-first-administrator -o 'jsonpath={.data.token}' 2>/dev/null | base64 -d >"$work/first" && [ -s "$work/first" ]; }
wait_for 60 offered
cli $host user first alice --token "$(cat "$work/first")" <<<"the administrator's" >/dev/null
export ROADSTEAD_USER=alice ROADSTEAD_PASSWORD="the administrator's"
cli $host robot create account --allow '**=push' >"$work/account" 2>/dev/null
cli $host policy apply public - <<<'{"rules": [{"subjects": ["anonymous"], "repositories": ["library/*"], "role": "pull"}]}' >/dev/null
unset ROADSTEAD_USER ROADSTEAD_PASSWORD
crane auth login $host -u account -p "$(cat "$work/account")" 2>/dev/null
push_app app $host/library/app:1
push_app app $host/team/private:1
upstream=hub.$ns.svc

# Nodes go on to the upstream if the mirror fails. This entry ends that on the node itself.
on_nodes() { for node in $(nodes); do docker exec "$node" "$@" || return 1; done; }
on_nodes sh -c 'echo "127.0.0.1 registry-1.docker.io" >>/etc/hosts'
trap 'on_nodes sh -c "hosts=\$(grep -v registry-1.docker.io /etc/hosts); echo \"\$hosts\" >/etc/hosts"; chart' EXIT

k create secret docker-registry upstream --docker-server="$upstream" --docker-username=account --docker-password="$(cat "$work/account")" >/dev/null
k label secret upstream roadstead.dev/upstream-credentials=true >/dev/null
{ small_index; cat <<YAML; } | anonymous=Pull registry images registry.example.test
  nodes: { trust: true, mirrors: [docker.io] }
  settings: { mirrors.private: "$upstream", log.audit: /dev/stdout }
  mirrors:
    - { name: docker.io, credentialsSecret: upstream, fresh: 1s, from: [{ url: "https://$upstream", ca: $(jq -Rs . "$ca") }] }
YAML

# The chart decides who may answer for Docker Hub. Until it does, nodes only get the registry's own directory.
is_refused() { condition images NodesTrust message | grep -qF "add $ns/docker.io to nodes.mirrors"; }
wait_for 180 is_refused
wait_for 90 on_nodes test -e /etc/containerd/certs.d/registry.example.test/hosts.toml
on_nodes test ! -e /etc/containerd/certs.d/docker.io
chart --set "nodes.mirrors={$ns/docker.io}"
wait_ready images
wait_for 180 on_nodes test -e /etc/containerd/certs.d/docker.io/hosts.toml

# The Pods have a pull secret for Docker Hub, which containerd would show to every host that asks for a login.
k create secret docker-registry pull --docker-server=https://index.docker.io/v1/ --docker-username=hub-user --docker-password=hub-password >/dev/null
k patch serviceaccount default -p '{"imagePullSecrets":[{"name":"pull"}]}' >/dev/null
start_pods() { # WHEN
    local began=$SECONDS
    run_app app app:1 3
    k rollout status deployment/app --timeout=120s >/dev/null
    note "$1, three Pods run after $((SECONDS - began)) s"
}
start_pods "with the upstream"

# Nodes are anonymous at the mirror, so they do not get what only its account sees.
run_app private team/private:1 1
is_failing() { k get pods -l app=private -o 'jsonpath={.items[*].status.containerStatuses[*].state.waiting.reason}' | grep -qE 'ErrImagePull|ImagePullBackOff'; }
wait_for 60 is_failing
k delete deployment private >/dev/null
k logs deployment/images --all-pods --tail=-1 >"$work/log"
requests=$(grep -c 'docker.io/library/app' "$work/log")
expect "lines of the audit log with the user of the pull secret, or with 401" "$(grep -cE 'hub-user|"status":401' "$work/log" || true)" 0
note "$requests requests of nodes are in the audit log; none was asked for a login, and none had the pull secret"

k delete registry hub --cascade=foreground >/dev/null
k delete deployment app --cascade=foreground >/dev/null
# shellcheck disable=SC2016 # for the shell of the node
on_nodes sh -c 'ctr -n k8s.io images ls -q | grep ^docker.io/library/app | xargs -r ctr -n k8s.io images rm --sync' >/dev/null
start_pods "without the upstream"
open_proxy images
expect "the warning" "$(curl -sI --cacert "$ca" --proxy "http://127.0.0.1:$proxy" https://registry.example.test/docker.io/v2/app/manifests/1 |
    grep -ci '^warning: 299')" 1

k patch registry images --type json -p '[{"op":"remove","path":"/spec/nodes/mirrors"}]' >/dev/null
wait_for 180 on_nodes test ! -e /etc/containerd/certs.d/docker.io
