# Sourced by kubernetes.sh. Tests what an operator does after the install, with the commands in docs/kubernetes.md.
# shellcheck shell=bash disable=SC2154

read -r oldest old_chart_commit <scripts/oldest-release

# follow HEADING: runs the code blocks of that section of the manual. Only a real kubelet can serve 'kubectl logs'.
follow() {
    awk -v heading="$1" '/^#+ / { inside = substr($0, index($0, " ") + 1) == heading }
        /^ *```/ { code = !code; next } inside && code' docs/kubernetes.md | sed 's/^   //' >"$work/manual"
    [ -s "$work/manual" ] || fail "the manual has no commands under '$1'"
    # shellcheck disable=SC2016
    quietly bash -euo pipefail -c '
        kubectl() {
            if [ "$3" != logs ]; then command kubectl "$@"; return; fi
            cat "$logs/$(command kubectl get pods -l "job-name=${4#job/}" -o "jsonpath={.items[0].metadata.name}").log"
        }
        logs=$1
        . "$logs/manual"' follow "$work"
}

printed() { grep -q "$1" "$work/last.log" || fail "the manual's commands did not print '$1': $(cat "$work/last.log")"; }
client() { artifacts/jobnode "$@" --node "$url" --ca "$work/ca.crt" --token-file "$work/client-token"; }
admin() { artifacts/jobnode "$@" --node "$url" --ca "$work/ca.crt" --token-file <(secret admin-token); }
has_results() { api status | jq -e ".queue.completed == $1"; }
enqueue() { call client enqueue?iterations=3 --data-raw "$1"; }
add_results() {
    local job
    for job in $(seq "$1"); do quietly enqueue "$job"; done
    until_true has_results "$2"
}
restart() { quietly kubectl delete pod "$1" && until_true has_nodes 3 1; }

test_old_release() {
    local secret_before address
    mkdir "$work/old"
    git archive "$old_chart_commit" "$chart" | tar -xC "$work/old" ||
        fail "this clone has no commit $old_chart_commit. If it is shallow, run 'git fetch --unshallow'."
    quietly kubectl create secret generic old-jobnode --from-literal tls.crt=old
    refused 'chart of 0.34 first' helm install old "$chart"
    # The stand-in runs the same image for every tag.
    quietly helm install queue "$work/old/$chart" --wait --set 'voters.dnsTtlSeconds=0,image.tag=0.34.0' \
        --set 'extraEnv[0].name=JOBNODE_MAX_MEMORY,extraEnv[0].value=100M'
    connect "$name-tls"
    add_results 3 3
    refused "cluster to $oldest first" helm upgrade queue "$chart" --reset-then-reuse-values --set image.tag=
    step "the Secret of the 0.14 chart and older voters are refused"

    quietly helm upgrade queue "$work/old/$chart" --reset-then-reuse-values --wait --set image.tag=
    until_true has_nodes 3 1
    secret_before=$(secret_version "$name")
    quietly kubectl delete secret "$name-ca"
    refused 'in the next one' helm upgrade queue "$chart" --reset-then-reuse-values --set 'extraHostNames={new.example.com}'
    upgrade
    until_true has_nodes 3 1
    [ "$(secret_version "$name")" = "$secret_before" ] || fail "the upgrade changed the Secret"
    quietly has_results 3
    step "a release of the $oldest chart was upgraded, got a second CA, and kept its jobs, its Secret and its clients' CA file"

    connect "$name-tls"
    follow "Renewing the certificate"
    secret 'tls\.crt' "$name-tls" >"$work/tls.crt"
    ! openssl x509 -in "$work/tls.crt" -checkend $((825 * 86400)) >/dev/null || fail "the certificate lasts more than 825 days"
    follow "Adding a name or address"
    # The stand-in does not update mounted Secrets. The other pods keep the old certificate, so both CAs are in use.
    restart "$name-0"
    address=$(kubectl get pod "$name-0" -o 'jsonpath={.status.podIP}')
    quietly curl -fsS --cacert "$work/ca.crt" --connect-to "::$address:" https://203.0.113.7:5000/readyz
    step "the certificate was renewed and got an IP address; a pod that uses it rejoined the others"
}

test_volume_growth() {
    addresses >"$work/addresses"
    refused 'cannot resize' helm upgrade queue "$chart" --reset-then-reuse-values --set voters.storage.size=10Gi
    quietly bash -euo pipefail -c "$(grep '^kubectl ' "$work/last.log")"
    upgrade --set voters.storage.size=10Gi
    until_true has_nodes 3 1
    [ "$(kubectl get pvc -o 'jsonpath={.items[*].spec.resources.requests.storage}')" = "10Gi 10Gi 10Gi" ] ||
        fail "the claims did not grow"
    addresses | cmp -s - "$work/addresses" || fail "enlarging the volumes restarted a pod"
    step "the commands that the chart prints enlarged the claims without a restart (no CSI driver runs)"
}

test_restore() {
    follow Backups
    add_results 1 4
    # As an autoscaler does, this takes the field spec.replicas from Helm.
    quietly kubectl scale deployment "$name-worker" --replicas 2
    refused 'First delete the claim' helm upgrade queue "$chart" --reset-then-reuse-values \
        --set maintenance.enabled=true,maintenance.restore=newest,maintenance.confirm=true
    follow "Restoring a backup"
    printed 'now holds 3 jobs'
    until_true has_nodes 3 1
    until_true has_results 3
    add_results 2 5
    restart "$name-0"
    quietly has_results 5
    step "all volumes were deleted and the CronJob's backup restored, despite scaled workers; a later restart kept newer jobs"
}

test_recovery() {
    quietly kubectl delete --wait=false {pvc/data-,pod/}"$name"-{0,2}
    until_true has_no_endpoints
    follow "Recovering from lost voters"
    printed 'holds 5 jobs'
    until_true has_nodes 3 1
    until_true has_results 5
    add_results 1 6

    # The previous revision is the confirmed recovery.
    quietly helm rollback queue
    refused 'clear them too' helm upgrade queue "$chart" --reset-then-reuse-values --set maintenance.enabled=false
    quietly kubectl wait pod -l app.kubernetes.io/instance=queue --for=delete --timeout=2m
    ! kubectl get job "$name-maintenance" >/dev/null 2>&1 || fail "the rollback repeated the recovery"
    upgrade --set maintenance.enabled=false,maintenance.recover=,maintenance.confirm=false
    until_true has_nodes 3 1
    quietly has_results 6
    step "two voters lost their volumes and the third was recovered; a rollback to that revision did not repeat it"
}

has_no_endpoints() {
    kubectl get endpointslices -l kubernetes.io/service-name="$name" -o json |
        jq -e '[.items[].endpoints[]?.conditions.ready] | any | not'
}

# Adds jobs with long names, and succeeds once the cluster refuses one for lack of memory.
fill() {
    seq 20000 | awk '{ printf "{\"text\": \"%d\", \"iterations\": 2, \"name\": \"%0250d\"}\n", $1, $1 }' |
        call client jobs --max-time 60 --data-binary @- >/dev/null
    api status | jq -e '[.nodes[].warnings | any(contains("--max-memory"))] | all'
}

test_full_queue() {
    local jobs
    upgrade --set workers.replicas=0
    until_true has_nodes 3 0
    until_true fill
    refused 507 enqueue refused
    # Long enough for a failing probe to remove the pods from the Service.
    sleep 10
    quietly has_nodes 3 0
    jobs=$(api status | jq '.queue | .pending + .running + .completed')
    until_true has_results "$jobs"
    [ "$(client pull --all --json | wc -l)" = "$jobs" ] || fail "not all of the $jobs results could be pulled"
    # Pulled jobs would otherwise stay for ten minutes.
    quietly admin config set retention 5s --yes
    until_true enqueue accepted
    step "$jobs jobs filled the voters' memory, and were pulled through the Service; new ones are accepted again"
}
