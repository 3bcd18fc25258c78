#!/bin/sh
# Tests the Helm chart and docs/KUBERNETES.md in the cluster that KRAFTD_TEST_KUBECONFIG names. It creates the namespace
# kafka there, and deletes it at the end. The nodes must have kraftd's image, and have or pull that of the brokers.
# It needs kubectl, helm, openssl and javac, and takes about 15 minutes. Arguments name the parts to run instead of all.
set -eu
cd "$(dirname "$0")/.."
if [ -z "${KRAFTD_TEST_KUBECONFIG:-}" ]; then
    echo "set KRAFTD_TEST_KUBECONFIG to the kubeconfig of a cluster for tests: see tests/SUITES.md#kubernetes" >&2
    exit 2
fi
root=$PWD
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
trap 'exit 1' INT TERM
# The page changes the context, so it gets a copy.
kubectl config view --kubeconfig "$KRAFTD_TEST_KUBECONFIG" --flatten --minify >"$folder/kubeconfig"
chmod 600 "$folder/kubeconfig"
export KUBECONFIG="$folder/kubeconfig"
# These variables would win over that file.
# shellcheck disable=SC2046 # a list of names
unset HELM_NAMESPACE KUBERNETES_MASTER $(env | grep -o '^HELM_KUBE[A-Z_]*')
cp -R charts "$folder"
cd "$folder"
patience=180
. "$root/scripts/eventually.sh"

fail() {
    kubectl logs --selector app.kubernetes.io/name=kraftd --prefix --tail 15 >&2 || true
    kubectl get pods >&2
    echo "failed: $1" >&2
    exit 1
}

# commands HEADING: prints the commands below this heading of the page.
commands() {
    awk -v heading="$1" '/^#/ { is_below = $0 ~ "^#+ " heading "$" } /^```/ { is_code = $0 == "```sh"; next } is_below && is_code' \
        "$root/docs/KUBERNETES.md"
}

typed() {
    commands "$1" >typed.sh
    [ -s typed.sh ] || fail "the page has no commands below \"$1\""
    timeout 600 bash -e typed.sh
}

# refused PATTERN COMMAND...: the command fails, and says this.
refused() {
    pattern=$1
    shift
    ! said=$("$@" 2>&1) && echo "$said" | grep -q -e "$pattern" || fail "expected a refusal with \`$pattern\`: $said"
    echo "ok: refused with \`$pattern\`"
}

upgrade() {
    helm upgrade kraftd charts/kraftd --reuse-values "$@" >/dev/null
}

# applied OPTION...: does what Argo CD does.
applied() {
    helm template kraftd charts/kraftd --skip-tests "$@" | kubectl apply --filename -
}

delete_applied() {
    kubectl delete statefulset,service,pdb,pod,pvc,configmap --selector app.kubernetes.io/instance=kraftd >/dev/null
}

# replace POD...: kubectl's own wait can hang if a StatefulSet creates a pod with the same name meanwhile.
replace() {
    old=$(kubectl get pod "$@" --output 'jsonpath={range .items[*]}{.metadata.uid}{"\n"}{end}{.metadata.uid}' | grep .)
    kubectl delete pod "$@" --wait=false >/dev/null
    eventually "the end of $*" sh -c '! kubectl get pods --output yaml | grep -F "$0"' "$old"
}

rolled() {
    for set; do kubectl rollout status "statefulset/$set" --timeout 5m >/dev/null || fail "the rollout of $set"; done
}

# tool CLASS ARGUMENT...: runs one of Kafka's tools beside a broker.
tool() {
    class=$1
    shift
    kubectl exec kraftd-broker-100 -- timeout $patience /opt/kafka/bin/kafka-run-class.sh "org.apache.kafka.tools.$class" \
        --bootstrap-server localhost:9092 "$@"
}

all_brokers_fetch() {
    [ "$(kubectl exec kraftd-0 -- kraftd status | grep -c 'active broker.* fetched [0-9]* ms ago')" = 3 ]
}

# holds EVENT: the cluster is healthy, takes a new topic with 100 messages, and still has all earlier ones.
holds() {
    rolled kraftd kraftd-broker
    eventually "all controllers run after $1" kubectl exec kraftd-0 -- kraftd status --wait --timeout 10s
    # The producer does not retry. A broker whose connection went to a vanished pod first waits for its timeout.
    (patience=20 && eventually "all brokers fetch the metadata" all_brokers_fetch)
    topics=$((topics + 1))
    eventually "a topic is created" tool TopicCommand --create --if-not-exists --topic "step-$topics" --partitions 3
    acknowledged=$(tool VerifiableProducer --topic "step-$topics" --value-prefix $topics --max-messages 100 --acks -1 |
        grep -c producer_send_success || true)
    [ "$acknowledged" = 100 ] || fail "only $acknowledged messages are acknowledged after $1"
    found=$(tool consumer.ConsoleConsumer --include 'step-.*' --from-beginning --max-messages $((topics * 100)) --timeout-ms 60000 2>/dev/null |
        grep -x '[0-9.]*' | sort -u | wc -l)
    [ "$found" = $((topics * 100)) ] || fail "only $found of $((topics * 100)) messages are read after $1"
    echo "ok: all $found messages are read after $1"
}

# installed HEADING: follows the page up to its message.
installed() {
    typed "$1" || fail "$1"
    typed "Send a message" >said && grep -x hello said || fail "the message of the page: $(cat said)"
    topics=0
    holds "the installation"
}

rollouts() {
    kubectl exec kraftd-broker-100 -- sh -c 'cat /opt/kafka/libs/kafka-clients-*.jar' >clients.jar
    # The JRE of Apache's image is older than ours.
    javac --release 17 -proc:none -cp clients.jar -d . "$root/scripts/kubernetes/Watch.java"
    kubectl exec -i kraftd-broker-100 -- sh -c 'cat >/tmp/Watch.class' <Watch.class
    {
        # The first line covers the start of the JVM.
        sleep 15 && echo
        for _ in 1 2 3 4 5; do
            kubectl rollout restart statefulset/kraftd >/dev/null
            rolled kraftd
            echo
        done
        echo end
    } | kubectl exec -i kraftd-broker-100 -- java -Xmx64m -cp '/tmp:/opt/kafka/libs/*' Watch step-1 >watched 2>&1 ||
        fail "a write has failed: $(tail -n 30 watched)"
    grep -x '[0-9]* [0-9]*' watched | sed 1d >rounds
    awk '{ print "a rollout: the longest write took " $1 " ms, and at least " $2 " brokers were active" }' rounds
    [ "$(awk '$1 <= 2000 && $2 == 3' rounds | wc -l)" = 5 ] || fail "a rollout has disturbed the cluster"
}

evict() {
    echo "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}" |
        kubectl create --raw "/api/v1/namespaces/kafka/pods/$1/eviction" --filename - >/dev/null
}

# recover POD LOGS: runs the last line that the comparison prints.
recover() {
    kubectl exec "$1" -- sh -ec 'file=/mnt/shared/config/server.properties
        kraftd storage format -t "$CLUSTER_ID" -c $file --ignore-formatted
        $(kraftd recover $file $0 | tail -n 1)' "$2" >/dev/null || fail "the recovery of $1"
}

recovery() {
    kubectl delete pvc data-kraftd-1 data-kraftd-2 --wait=false
    replace kraftd-1 kraftd-2
    commands "Recover a lost majority" >recovery.sh
    . ./recovery.sh >/dev/null
    copy kraftd-broker-101 kraftd-0
    copy kraftd-broker-102 kraftd-0
    recover kraftd-0 '/tmp/logs/*'
    for pod in kraftd-1 kraftd-2; do
        copy kraftd-0 $pod
        recover $pod /tmp/logs/kraftd-0
    done
    typed "Start the stopped controllers" >/dev/null
    holds "the recovery of a lost majority"
}

plain_text() {
    installed "In plain text"
    rollouts
    holds "five rollouts"

    upgrade --set 'config.num\.partitions=2' --wait
    holds "helm upgrade"
    eventually "the setting has arrived" prints 'num.partitions=2' kubectl exec kraftd-0 -- kraftd config /mnt/shared/config/server.properties
    upgrade --set 'extraEnv[0].name=KAFKA_NUM_IO_THREADS,extraEnv[0].value=many'
    eventually "a wrong setting stops one controller" prints 'Invalid value many' kubectl logs kraftd-2
    eventually "the others go on" prints '2 of 3' kubectl exec kraftd-0 -- kraftd status
    helm rollback kraftd --wait
    upgrade --set 'config.authorizer\.class\.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer'
    eventually "so does a missing super user" prints 'false kraftd.*super.users does not include' \
        kubectl get pod kraftd-2 --output 'jsonpath={..ready} {.status.containerStatuses[*].name} {..terminated.message}'
    helm rollback kraftd 1 --wait
    holds "helm rollback"

    refused 'has replicas=3' upgrade --set replicas=5
    refused 'has replicas=3' upgrade --set clusterId=4L6g3nShT-eMCtK--X86sw
    refused 'has replicas=3' upgrade --set tls.secretName=other
    refused 'The chart manages log.dirs' upgrade --set 'config.log\.dirs=/tmp'
    evict kraftd-2
    refused 'disruption budget' evict kraftd-1
    holds "an eviction"

    replace kraftd-0 kraftd-1 kraftd-2
    holds "the deletion of all controllers"
    typed "Replace a claim" >/dev/null || fail "the new claim"
    eventually "the new disk has the log" prints 'this voter votes again' kubectl logs kraftd-1
    holds "the deletion of a claim"
    typed "Operate" >/dev/null && [ "$(stat -c %a metadata.backup)" = 600 ] || fail "the backup"
    recovery

    helm uninstall kraftd --wait
    refused 'has replicas=3' helm install kraftd charts/kraftd --set replicas=5
    helm install kraftd charts/kraftd --set brokers.enabled=true --wait >/dev/null
    holds "helm uninstall and install"
    helm uninstall kraftd --wait
    applied --set brokers.enabled=true >/dev/null
    holds "an installation from helm template"
    refused 'StatefulSet.* "kraftd" is invalid' applied --set brokers.enabled=true,replicas=5
    holds "a refused change of the voters"
    delete_applied
}

mutual_tls() {
    installed "With mutual TLS"
    refused 'uses TLS, but this client does not' kubectl exec kraftd-0 -- kraftd broker list --bootstrap-controller kraftd-1.kafka.svc:9093
    printf 'security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=/etc/kafka/tls/ca.crt\n' |
        refused 'certificate' kubectl exec -i kraftd-0 -- kraftd broker list --bootstrap-controller kraftd-1.kafka.svc:9093 --command-config /dev/stdin

    # Only a controller that has loaded the new certificate passes a test that trusts only the new authority.
    mv ca.crt old.crt
    commands "With mutual TLS" | grep -v '^kubectl\|^helm' | sh -e 2>/dev/null
    cat old.crt ca.crt >both.crt
    renewed() {
        kubectl create secret generic kraftd-tls --from-file tls.crt --from-file tls.key --from-file "ca.crt=$1" \
            --dry-run=client --output yaml | kubectl replace --filename -
    }
    renewed both.crt
    for id in 0 1 2; do
        eventually "controller $id loads the renewed Secret" prints 'reloaded the TLS' kubectl logs "kraftd-$id"
    done
    kubectl rollout restart statefulset/kraftd-broker
    rolled kraftd-broker
    renewed ca.crt
    helm test kraftd >/dev/null || fail "helm test with the new authority"
    replace kraftd-broker-101
    holds "a renewed Secret"
    [ "$(kubectl get pods --selector app.kubernetes.io/component=controller --output jsonpath='{..restartCount}')" = "0 0 0" ] ||
        fail "a controller has restarted"
    typed "Delete the cluster"
}

five_voters() {
    helm install kraftd charts/kraftd --set replicas=5 --wait >/dev/null
    eventually "five controllers run" prints '5 of 5' helm test kraftd --logs
    kubectl scale statefulset/kraftd --replicas 4
    kubectl wait --for delete pod/kraftd-4 --timeout 1m
    refused 'kraftd-test' helm test kraftd
    eventually "the test names the cause" prints '4 of 5' kubectl logs kraftd-test
    typed "Delete the cluster"
}

# wrong SED_SCRIPT CURE COMMAND...: with this change to the manifests, the command prints the cure.
wrong() {
    helm template kraftd charts/kraftd --skip-tests | sed "$1" | kubectl apply --filename - >/dev/null
    cure=$2
    shift 2
    eventually "the advice names $cure" sh -c '"$@" 2>&1 | grep "$0"' "$cure" "$@"
    delete_applied
}

mistakes() {
    wrong "s/metadata.labels\[.*\]/metadata.name/" pod-index kubectl logs kraftd-0
    # The volumes of some clusters are open to all users, so this directory is in a folder of root.
    wrong 's/"fsGroup":1000,//; s#/var/lib/kafka/data/log#/etc/log#; s/"readOnlyRootFilesystem":true/"readOnlyRootFilesystem":false/' \
        fsGroup kubectl logs kraftd-0
    wrong '/podManagementPolicy/d; s/\(kraftd-[0-9]\)\.kafka/\1.kraftd.kafka/g' podManagementPolicy kubectl exec kraftd-0 -- kraftd status
}

secrets() {
    certificates=$root/tests/certificates
    openssl pkey -in "$certificates/node.pem" -out pod.key
    openssl x509 -in "$certificates/node.pem" -out pod.crt
    kubectl create secret generic reader --from-file pod.key --from-file pod.crt --from-file "ca.crt=$certificates/authority.pem"
    sed "s/IMAGE/kraftd:$version/" "$root/scripts/kubernetes/secrets.yaml" | kubectl create --filename -
    eventually "a node names the missing permission" prints 'may not get it (403)' kubectl logs reader
    kubectl create role reader --verb get --resource secrets --resource-name reader
    kubectl create rolebinding reader --role reader --serviceaccount kafka:reader
    eventually "it serves with that permission" kubectl exec reader -- kraftd broker list
    eventually "status works without the API server" prints 'the leader is 1' \
        kubectl exec reader -- env KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=1 kraftd status
    eventually "an export works without it" kubectl exec reader -- sh -ec 'cp -R /var/lib/kafka/data /tmp/copy
        KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=1 KAFKA_LOG_DIRS=/tmp/copy kraftd storage export -c /mnt/shared/config/server.properties'
}

helm lint --strict charts/kraftd
helm lint --strict --quiet charts/kraftd --set brokers.enabled=true,tls.secretName=a,podMonitor.enabled=true,alerts.enabled=true
# This fails if the namespace exists, so only one of our own is deleted.
typed "Install the chart"
trap 'kubectl delete namespace kafka; rm -rf "$folder"' EXIT
kubectl label namespace kafka pod-security.kubernetes.io/enforce=restricted
[ $# != 0 ] || set -- plain_text mutual_tls five_voters mistakes secrets
for part; do
    echo "# $part"
    "$part"
done
