#!/usr/bin/env bash
# Tests the Helm chart under load, against a real control plane, kube-proxy and CoreDNS. A stand-in for the kubelet runs the
# image's processes (scripts/rehearsals/kubernetes/kubelet.py). Requires root. The logs are in artifacts/kubernetes.
# Usage: scripts/rehearsals/kubernetes.sh [-- COMMAND...]    COMMAND replaces the tests, for example bash or test_install.
set -euo pipefail
cd "$(dirname "$0")/../.."

tools=$PWD/artifacts/tools/kubernetes
work=$PWD/artifacts/kubernetes
PATH=$PATH:$tools/bin

fail() {
    echo "kubernetes: $*" >&2
    [ ! -e "$work/failures" ] || cat "$work/failures" >&2
    exit 1
}

install_tools() {
    local tool action=create missing=()
    for tool in helm=kubernetes-helm kubectl=kubernetes-client etcd coredns kube-proxy=kubernetes-node \
        kube-{apiserver,controller-manager,scheduler}=kubernetes-server; do
        command -v "${tool%=*}" >/dev/null || [[ " ${missing[*]} " = *" ${tool#*=} "* ]] || missing+=("${tool#*=}")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    command -v micromamba >/dev/null ||
        fail "put the programs of these conda-forge packages on PATH, or install micromamba to have them fetched: ${missing[*]}"
    echo "kubernetes: installing ${missing[*]} from conda-forge" >&2
    [ ! -d "$tools/conda-meta" ] || action=install
    micromamba "$action" -q -y -p "$tools" -c conda-forge "${missing[@]}"
}

if [ "${1:-}" != inside ]; then
    rm -rf "$work"
    mkdir -p "$work"
    [[ $(id -u) = 0 && $(uname -m) = x86_64 ]] || fail "this test requires root on x86-64."
    install_tools
    bash scripts/release/image.sh amd64
    # Separate namespaces ensure that all processes die with the first one, and that nothing can reach a real cluster.
    exec unshare --net --mount --pid --mount-proc --fork --kill-child bash scripts/rehearsals/kubernetes.sh inside "$@"
fi
shift

namespace="jobs"
chart=deploy/helm/jobnode
name=queue-jobnode
url=https://$name.$namespace.svc:5000

step() { printf '%3d s  %s\n' $SECONDS "$*"; }

until_true() {
    local deadline=$((SECONDS + 180))
    until "$@" >"$work/last.log" 2>&1; do
        [ $SECONDS -lt $deadline ] || fail "timed out waiting for '$*': $(cat "$work/last.log")"
        sleep 1
    done
}

# quietly COMMAND...: shows the output only if the command fails.
quietly() { "$@" >"$work/last.log" 2>&1 || fail "'$*' failed: $(cat "$work/last.log")"; }

# refused REASON COMMAND...: the command must fail, and print REASON.
refused() {
    ! "${@:2}" >"$work/last.log" 2>&1 || fail "'${*:2}' was not refused"
    grep -q "$1" "$work/last.log" || fail "'${*:2}' failed for another reason: $(cat "$work/last.log")"
}

# shellcheck source=scripts/rehearsals/kubernetes/cluster.sh
. scripts/rehearsals/kubernetes/cluster.sh
# shellcheck source=scripts/rehearsals/kubernetes/operations.sh
. scripts/rehearsals/kubernetes/operations.sh

# secret KEY [SECRET]
secret() { kubectl get secret "${2:-$name}" -o "jsonpath={.data.$1}" | base64 -d; }
secret_version() { kubectl get secret "$@" -o 'custom-columns=:metadata.uid,:metadata.resourceVersion'; }
pods() { kubectl get pods -l app.kubernetes.io/instance=queue "$@"; }
addresses() { pods -o 'jsonpath={range .items[*]}{.status.podIP}{"\n"}{end}'; }
upgrade() { quietly helm upgrade queue $chart --reset-then-reuse-values --wait "$@"; }
# call CLIENT PATH [CURL-ARGUMENT...]
call() { curl -fsS --max-time 5 --cacert "$work/ca.crt" -H "Authorization: Bearer $(cat "$work/$1-token")" "$url/$2" "${@:3}"; }
api() { call metrics "$1"; }
evict() {
    echo "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}" |
        kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction" -f -
}
has_no_pods() { [ -z "$(pods -o name)" ]; }
leader() { api status | jq -er '.nodes[] | select(.role == "leader") | .address | split(".")[0]'; }

# has_nodes VOTERS WORKERS: whether jobnode and Kubernetes agree on that, with no dead voter and no pod that is not ready.
has_nodes() {
    api status | jq -e --argjson want "[$1, $1, $2]" '.nodes | map(select(.role != "worker")) as $voters
        | [$voters, ($voters | map(select(.alive))), map(select(.role == "worker" and .alive))] | map(length) | debug == $want' &&
        pods -o json | jq -e --argjson want $(($1 + $2)) '.items | length == $want
            and all(.metadata.deletionTimestamp == null and any(.status.conditions[]?; .type == "Ready" and .status == "True"))'
}

# loaded_step TEXT: like step, with the longest gap in enqueues since the previous one. More than 2 s fails the test at its end.
loaded_step() {
    local now gap
    now=$(date +%s.%N)
    gap=$(awk -v from="$measured_until" -v now="$now" '
        function see(time) { if (time > from && last && time - last > gap) gap = time - last; last = time }
        { see($1) } END { see(now); printf "%.2f", NR ? gap : now - from }' "$work/enqueues")
    measured_until=$now
    step "$1; longest gap in enqueues: $gap s"
    awk -v gap="$gap" 'BEGIN { exit gap > 2 }' || paused+=" ($1)"
    [ ! -e "$work/failures" ] || fail "a process failed:"
}

# connect SECRET: gives clients outside the pods the Service's address, their tokens, and the CA in that Secret.
connect() {
    printf '127.0.0.1 localhost\n%s %s\n' "$(kubectl get service $name -o 'jsonpath={.spec.clusterIP}')" \
        $name.$namespace.svc >/run/hosts
    mount --bind /run/hosts /etc/hosts
    secret 'ca\.crt' "$1" >"$work/ca.crt"
    secret client-token >"$work/client-token"
    secret metrics-token >"$work/metrics-token"
}

create_namespace() {
    quietly kubectl create namespace $namespace
    quietly kubectl label namespace $namespace pod-security.kubernetes.io/enforce=restricted
    until_true kubectl get serviceaccount default
    refused PodSecurity kubectl run unrestricted --image none --dry-run=server
}

# KEDA's webhook checks this, but does not run here. Helm allows a release's name 53 characters.
test_hpa_names() {
    local length hpa
    for length in 5 39 40 53; do
        hpa=$(helm template "$(printf "q%0$((length - 1))d" 0)" $chart --show-only templates/workers.yaml \
            --set serviceMonitor.enabled=true,workers.autoscaling.enabled=true,workers.autoscaling.prometheusUrl=http://p |
            sed -n 's/^  name: /keda-hpa-/p; s/.*horizontalPodAutoscalerConfig: {name: \([^}]*\).*/\1/p' | tail -n 1)
        [[ -n $hpa && ${#hpa} -le 63 ]] || fail "KEDA would reject the HPA '$hpa'"
    done
}

test_install() {
    refused schema helm install queue $chart --set voters.replicas=2
    refused 'unset workers.gpu' helm template queue $chart --set workers.gpu=auto \
        --set serviceMonitor.enabled=true,workers.autoscaling.enabled=true,workers.autoscaling.prometheusUrl=http://p
    helm template queue $chart --set workers.gpu=auto | grep -c JOBNODE_GPU | grep -qx 1 ||
        fail "only workers must get workers.gpu"
    # Without the delay for DNS caches, only the readiness probe protects the rolling upgrade.
    quietly helm install queue $chart --wait --set voters.dnsTtlSeconds=0
    connect $name-tls
    until_true has_nodes 3 1
    [ "$(kubectl get pods -l app.kubernetes.io/component=voter -o 'jsonpath={.items[*].spec.nodeName}' |
        grep -o '[abc]' | sort | tr -d '\n')" = abc ] || fail "the voters are not spread over the zones"
    step "installed in a namespace that enforces 'restricted': three voters in three zones, and a worker"

    refused 401 curl -fsS --cacert "$work/ca.crt" "$url/status"
    ! curl -sk "https://$(addresses | tail -n 1):5001" >/dev/null || fail "the cluster port needs no certificate"
    until_true grep -q 'presented no certificate' "$work"/$name-*.log
    step "the API requires a token, and the cluster port a certificate"
}

test_notes() {
    local ports
    helm get notes queue 2>/dev/null | sed -n 's/^    //p' >"$work/notes"
    # Only a real kubelet can forward ports.
    ports=$(sed -n "s|.* port-forward service/$name ||p" "$work/notes")
    daemon socat "TCP-LISTEN:${ports%:*},bind=127.0.0.1,fork" "TCP:$name.$namespace.svc:${ports#*:}"
    (cd "$work" && quietly bash -euo pipefail -c "$(grep -v port-forward notes)")
    grep -q "$(printf Hello | openssl sha512 -binary | openssl sha512 -binary | sha512sum | cut -d' ' -f1)" "$work/last.log" ||
        fail "the lines in the notes printed no result: $(cat "$work/last.log")"
    step "the curl lines in the notes return the right result (socat stands in for the port forward)"

    quietly helm test queue
    api status | jq -e '.queue.completed == 0' >/dev/null || fail "helm test left its result in the queue"
    quietly kubectl delete pod $name-test
    step "helm test passed"
}

test_upgrade() {
    local secret_before
    secret_before=$(secret_version $name{,-ca,-tls})
    addresses >"$work/addresses"
    upgrade --set image.tag=next
    quietly kubectl rollout status statefulset/$name --timeout 5m
    until_true has_nodes 3 1
    [ "$(secret_version $name{,-ca,-tls})" = "$secret_before" ] || fail "the upgrade changed a Secret"
    ! addresses | grep -qFxf "$work/addresses" || fail "the upgrade did not replace every pod"
    loaded_step "rolling upgrade: same Secrets, new pod addresses, stale DNS"
}

test_leader_deletion() {
    quietly kubectl delete pod "$(leader)"
    until_true has_nodes 3 1
    loaded_step "the leader's pod was deleted and came back"
}

test_worker_scaling() {
    upgrade --set workers.replicas=3
    until_true has_nodes 3 3
    upgrade --set workers.replicas=0
    until_true has_nodes 3 0
    loaded_step "workers scaled from 1 to 3 to 0"
}

test_voter_scaling() {
    local first
    upgrade --set voters.replicas=5
    until_true has_nodes 5 0
    loaded_step "voters scaled from 3 to 5"

    refused 'an upgrade of its own' helm upgrade queue $chart --reset-then-reuse-values --set voters.replicas=3,image.tag=other
    # The hard case: the leader is one of the two that go.
    quietly admin transfer --to "$name-4.$name-peers.$namespace.svc.cluster.local:5001"
    upgrade --set voters.replicas=3
    quietly kubectl wait --for=delete pod/$name-3 pod/$name-4
    first=$(leader)
    quietly evict "$first"
    refused 'disruption budget' evict "$name-$(((${first##*-} + 1) % 3))"
    until_true has_nodes 3 0
    loaded_step "voters scaled from 5 to 3, then the leader was evicted, and a second eviction refused"

    upgrade --set voters.replicas=5
    until_true has_nodes 5 0
    loaded_step "the two voters returned with their old volumes"
}

test_monitoring() {
    add_custom_resource monitoring.coreos.com v1 ServiceMonitor
    add_custom_resource monitoring.coreos.com v1 PrometheusRule
    add_custom_resource keda.sh v1alpha1 ScaledObject
    until_true kubectl get servicemonitors,prometheusrules,scaledobjects
    quietly helm upgrade queue $chart --reset-then-reuse-values --set serviceMonitor.enabled=true,prometheusRule.enabled=true \
        --set workers.autoscaling.enabled=true,workers.autoscaling.prometheusUrl=http://prometheus:9090
    kubectl get prometheusrule $name -o 'jsonpath={.spec}' >"$work/jobnode.rules.yml"
    cp deploy/prometheus/jobnode.rules.test.yml "$work/"
    quietly promtool test rules "$work/jobnode.rules.test.yml"
    api metrics | grep '^jobnode_workers_wanted' >/dev/null || fail "the metrics token cannot read jobnode_workers_wanted"
    step "the PrometheusRule passes the alerts' tests, and the metrics token works (no operator or KEDA runs)"
}

test_reinstall() {
    local secret_before pulled
    secret_before=$(secret_version $name{,-ca,-tls})
    pulled=$(api status | jq -e .queue.pulled)
    quietly helm uninstall queue
    until_true has_no_pods
    quietly helm install queue $chart --wait --set voters.replicas=5
    connect $name-tls
    until_true has_nodes 5 1
    [ "$(secret_version $name{,-ca,-tls})" = "$secret_before" ] || fail "a Secret was replaced"
    [ "$(api status | jq .queue.pulled)" = "$pulled" ] || fail "jobs were lost"
    step "an uninstall and a new install kept the jobs and the Secrets"
}

quietly helm lint --strict $chart
test_hpa_names
start_cluster
create_namespace
step "$(kube-apiserver --version) with kube-proxy and CoreDNS; Helm $(helm version --template '{{.Version}}')"
step "no real kubelet: each pod's command runs in a network namespace of its own, with its environment, mounts and probes"
[ "${1:-}" != -- ] || { "${@:2}"; exit; }

test_install
test_notes
python3 scripts/rehearsals/kubernetes/load.py "$url" "$work/ca.crt" "$work/client-token" >"$work/enqueues" 2>"$work/load.log" &
load=$!
until_true test -s "$work/enqueues"
measured_until=$(date +%s.%N)
test_upgrade
test_leader_deletion
test_worker_scaling
test_voter_scaling
kill $load || true
wait $load || fail "$(tail "$work/load.log")"
step "$(tail -n 1 "$work/load.log")"
test_monitoring
test_reinstall
follow Uninstalling
test_old_release
test_volume_growth
test_restore
test_recovery
test_full_queue
[ ! -e "$work/failures" ] || fail "a process failed:"
[ -z "${paused:-}" ] || fail "enqueues paused for more than 2 s:$paused. The load average is $(cut -d' ' -f1-3 /proc/loadavg)."
echo "kubernetes: passed"
