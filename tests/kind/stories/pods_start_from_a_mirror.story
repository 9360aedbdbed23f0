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
push_app app $host/team/private:1
# With a layer that no node has yet.
head -c 3M /dev/urandom >"$work/file"
tar -C "$work" -cf "$work/layer.tar" file
crane append --base $host/team/private:1 --new_layer "$work/layer.tar" --new_tag $host/library/app:1
digest=$(crane digest $host/library/app:1)
upstream=hub.$ns.svc

# Nodes go on to the upstream if the mirror fails. This entry ends that on the node itself.
on_nodes sh -c 'echo "127.0.0.1 registry-1.docker.io" >>/etc/hosts'
trap 'on_nodes sh -c "hosts=\$(grep -v registry-1.docker.io /etc/hosts); echo \"\$hosts\" >/etc/hosts"; chart' EXIT

k create secret docker-registry upstream --docker-server="$upstream" --docker-username=account --docker-password="$(cat "$work/account")" >/dev/null
k label secret upstream roadstead.dev/upstream-credentials=true >/dev/null
{ small_index; cat <<YAML; } | anonymous=Pull registry images registry.example.test
  nodes: { trust: true, mirrors: [docker.io] }
  settings: { mirrors.private: "$upstream" }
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
# Prints the number of requests with these labels that the mirror has answered.
counted() { # PATTERN
    for pod in $(k get pods -l roadstead.dev/registry=images,app.kubernetes.io/component=registry -o 'jsonpath={.items[*].metadata.name}'); do
        kubectl get --raw "/api/v1/namespaces/$ns/pods/$pod:5002/proxy/metrics"
    done | awk -v pattern="$1" '/^roadstead_requests_total/ && $0 ~ pattern { sum += $2 } END { print sum + 0 }'
}
# The registry would have refused the password of the pull secret.
expect "challenges, refused logins and requests for tokens" "$(counted 'status="40[13]"|issue_token')" 0
blobs=$(counted 'get_blob.*status="200"')
at_most "blobs that nodes have pulled from the mirror, at least" 2 "$blobs"
note "the mirror has answered $(counted 'manifest|blob') requests; none was asked for a login, and none had the pull secret"

k delete registry hub --cascade=foreground >/dev/null
k delete deployment app --cascade=foreground >/dev/null
on_nodes sh -c "ctr -n k8s.io images ls | grep -F $digest | cut -d' ' -f1 | xargs -r ctr -n k8s.io images rm --sync" >/dev/null
start_pods "without the upstream"
at_most "blobs that nodes have pulled again, at least" $((blobs + 2)) "$(counted 'get_blob.*status="200"')"
note "$(k exec deployment/images -- roadstead status | grep '^docker.io')"
open_proxy images
expect "the warning" "$(curl -sI --cacert "$ca" --proxy "http://127.0.0.1:$proxy" https://registry.example.test/docker.io/v2/app/manifests/1 |
    grep -ci '^warning: 299')" 1

k patch registry images --type json -p '[{"op":"remove","path":"/spec/nodes/mirrors"}]' >/dev/null
k wait registry/images --for=condition=NodesTrust --timeout=3m >/dev/null
on_nodes test ! -e /etc/containerd/certs.d/docker.io
