#!/bin/sh
# Reads the certificates of a controller from a real kube-apiserver on loopback: without the permission, with it, and after the
# server has stopped. Needs etcd and kube-apiserver in PATH, or micromamba to install them.
set -eu
cd "$(dirname "$0")/.."
PATH=$PWD/target/debug:$PATH:$PWD/target/kubernetes/bin
command -v kube-apiserver >/dev/null || micromamba create -qy -p "$PWD/target/kubernetes" -c conda-forge kubernetes-server=1.34 etcd=3.4
cargo test-optimised --locked --test it --no-run
certificates=$PWD/tests/certificates
folder=$(mktemp -d)
pids=
# shellcheck disable=SC2086 # a list
trap 'kill -9 $pids || true; wait; rm -rf "$folder"' EXIT
cd "$folder"

eventually() { # eventually COMMAND...
    deadline=$(($(date +%s) + 90))
    until "$@" >output 2>&1; do
        [ "$(date +%s)" -lt $deadline ] || { tail output ./*.log >&2 && exit 1; }
        sleep 0.5
    done
}
post() { # post PATH JSON
    eventually curl -fsS --cacert apiserver.crt -H "Authorization: Bearer $admin" --json "$2" "https://127.0.0.1:19653/$1"
}

admin=$(openssl rand -hex 16)
echo "$admin,admin,1,system:masters" >tokens.csv
openssl genrsa -out accounts.key 2048
etcd --listen-client-urls http://127.0.0.1:19651 --advertise-client-urls http://127.0.0.1:19651 \
    --listen-peer-urls http://127.0.0.1:19652 >etcd.log 2>&1 &
pids=$!
kube-apiserver --etcd-servers http://127.0.0.1:19651 --bind-address 127.0.0.1 --secure-port 19653 --cert-dir . \
    --advertise-address 127.0.0.1 --endpoint-reconciler-type none --authorization-mode RBAC --token-auth-file tokens.csv \
    --service-account-issuer test --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
    --feature-gates WatchList=false >apiserver.log 2>&1 &
server=$!
pids="$pids $server"

named='"metadata": {"name": "pod"}'
post api/v1/namespaces/default/serviceaccounts "{$named}"
post api/v1/namespaces/default/serviceaccounts/pod/token '{"spec": {}}'
jq -j .status.token output >token
post api/v1/namespaces/default/secrets "{$named, \"data\": {
    \"pod.key\": \"$(openssl pkey -in "$certificates/node.pem" | base64 -w 0)\",
    \"pod.crt\": \"$(openssl x509 -in "$certificates/node.pem" | base64 -w 0)\",
    \"ca.crt\": \"$(base64 -w 0 "$certificates/authority.pem")\"}}"
export KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=19653
export KUBERNETES_CERTS_CA_FILE="$folder/apiserver.crt" KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN="$folder/token"
cat >node.properties <<END
process.roles=controller
node.id=1
controller.quorum.voters=1@localhost:19654
controller.listener.names=SSL
listeners=SSL://localhost:19654
log.dirs=$folder/data
config.providers=secrets
config.providers.secrets.class=io.strimzi.kafka.KubernetesSecretConfigProvider
ssl.client.auth=required
ssl.keystore.type=PEM
ssl.keystore.key=\${secrets:default/pod:pod.key}
ssl.keystore.certificate.chain=\${secrets:default/pod:pod.crt}
ssl.truststore.type=PEM
ssl.truststore.certificates=\${secrets:default/pod:ca*}
END

echo "# Without the permission"
kraftd server node.properties 2>&1 | grep 'may not get it (403)'

echo "# With it"
rbac=apis/rbac.authorization.k8s.io/v1/namespaces/default
post $rbac/roles "{$named,"' "rules": [{"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["pod"], "verbs": ["get"]}]}'
post $rbac/rolebindings "{$named,"' "roleRef": {"kind": "Role", "name": "pod"}, "subjects": [{"kind": "ServiceAccount", "name": "pod"}]}'
eventually kraftd storage format -t 4L6g3nShT-eMCtK--X86sw -c node.properties
kraftd server node.properties >node.log 2>&1 &
node=$!
pids="$pids $node"
eventually kraftd broker list -c node.properties
kraftd status node.properties | grep 'the leader is 1'

echo "# Without the API server"
kill -9 $server
kraftd status node.properties | grep 'the leader is 1'
kill $node
wait $node
pids=${pids%% *}
kraftd storage export -c node.properties
