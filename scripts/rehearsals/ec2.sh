#!/usr/bin/env bash
# Runs the steps of docs/ec2.md and the README against a mock of AWS (scripts/rehearsals/ec2/cloud.py) and simulated hosts.
# scripts/rehearsals/hosts.sh makes those. Requires root.
# Usage: scripts/rehearsals/ec2.sh [SCENARIO...] [-- COMMAND...]
# Runs the named scenarios (default: all, as listed below), or runs COMMAND in a sandbox that can reach only the mock.
# Environment: FROM_BINARY (a prebuilt binary of scripts/oldest-release, which the scenario 'upgrade' would otherwise build).
set -euo pipefail
cd "$(dirname "$0")/../.."

read -r _ OLDEST_RELEASE <scripts/oldest-release

tools=$PWD/artifacts/tools/aws
if [ "${1:-}" != inside ]; then
    if [ ! -e "$tools/ready" ]; then
        python3 -m venv --system-site-packages "$tools"
        "$tools/bin/pip" install -q 'awscli>=1.40' 'moto[server]>=5.1'
        touch "$tools/ready"
    fi
    [ $# -gt 0 ] || set -- readme newcomer student regions bucket team private open update loss quorum upgrade pause
    while [ $# -gt 0 ]; do
        part=("$1")
        [ "$1" != -- ] || part=("$@")
        shift ${#part[@]}
        work=artifacts/ec2/${part[0]/--/sandbox}
        rm -rf "$work"
        if [ "${part[0]}" = upgrade ]; then
            FROM_BINARY=${FROM_BINARY:-$(bash scripts/publish-earlier.sh "$OLDEST_RELEASE")}
            export FROM_BINARY
        fi
        bash scripts/rehearsals/hosts.sh sandbox "$work" bash scripts/rehearsals/ec2.sh inside "${part[@]}"
    done
    exit
fi
shift
work=$SANDBOX

readonly ON_A_NODE="echo jobnode status | sudo -i"

begin=$SECONDS
step() { printf '%3d s  %s\n' $((SECONDS - begin)) "$*"; }

fail() {
    echo "ec2-rehearsal: $*" >&2
    tail -n 20 "$work"/*.log "$work"/hosts/*/tree/var/log/{cloud-init-output,jobnode}.log >&2
    exit 1
}

# shellcheck source=scripts/rehearsals/ec2/instances.sh
. scripts/rehearsals/ec2/instances.sh

api() { curl -fsS --max-time 5 "$address/$1" "${@:2}"; }
voters_are() { [ "$(api status | grep -o '"role":"[a-z]*","alive"' | grep -c 'voter\|leader')" = "$1" ]; }
are_in_service() { [ "$(grep -c 'autoscaling CompleteLifecycleAction answered' "$work/cloud.log")" = "$1" ]; }
have_signaled() { [ "$(grep -c 'signal for CoreGroup SUCCESS' "$work/cloud.log")" = "$1" ]; }
is_refused() { [ "$(curl -s -o /dev/null -w '%{http_code}' -X "$1" "$address/$2")" = 401 ]; }
deployed() {
    aws cloudformation describe-stacks --stack-name jobnode --output text \
        --query "Stacks[0].Parameters[?ParameterKey=='$1'].ParameterValue"
}
says() { grep -qF -- "$1" "$work/deploy.log" || fail "the output lacks: $1"; }
replacements() { grep -c 'replacing the nodes' "$work/cloud.log" || true; }

# document HEADING [FILE]: prints the shell blocks under a heading of a file, by default docs/ec2.md.
document() {
    awk -v heading="$1" '/^#/ { found = index($0, heading) } /^```/ { code = !code && /sh$/; next } found && code' \
        "${2:-docs/ec2.md}"
}

# deploy SETTINGS...: creates a cluster of three instances.
deploy() {
    document "A cluster" | sed "s|deploy/deploy.sh|& $*|; s/eu-central-1/$AWS_REGION/" >"$work/lines"
    create_cluster bash -eu "$work/lines"
}

# create_cluster COMMAND...: runs a command that deploys a new stack, and boots the stack's hosts.
create_cluster() {
    "$@" >"$work/deploy.log" 2>&1 &
    local deploying=$!
    until_true has_created_stack
    launch_new
    route_balancer
    wait $deploying || fail "deploy.sh failed"
    are_in_service 3 || fail "deploy.sh did not wait for the nodes"
    until_true have_signaled 3
}

has_created_stack() {
    grep -q 'Successfully created' "$work/deploy.log" && return
    kill -0 "$deploying" 2>/dev/null || fail "deploy.sh failed"
    return 1
}

# Every command that deploy.sh printed must work verbatim. The argument is the number of addresses.
run_printed_lines() {
    sed -n 's/^    //p' "$work/deploy.log" >"$work/lines"
    (cd "$work" && bash -eux lines <<<"$ON_A_NODE" >lines.log 2>&1) || fail "a line that deploy.sh printed fails"
    [ "$(grep -c '^\[{"id"' "$work/lines.log")" = "$1" ] || fail "not every address returned a result"
}

check_nothing_is_left() {
    local left
    left=$(aws ec2 describe-instances --filters Name=instance-state-name,Values=pending,running --output text
        aws elbv2 describe-load-balancers --output text
        aws s3 ls
        aws logs describe-log-groups --output text
        aws ssm describe-parameters --parameter-filters Key=Type,Values=SecureString --output text)
    [ -z "$left" ] || fail "teardown.sh left this behind: $left"
}

# The reader's AWS CLI defaults to another region than the README's, and the cluster is removed from a new shell.
play_readme() {
    local new_shell=(env -u AWS_REGION -u AWS_DEFAULT_REGION bash -euc) teardown
    aws configure set region eu-central-1
    use_region us-east-1
    create_cluster "${new_shell[@]}" "$(document Deploying README.md)"
    run_printed_lines 4
    step "the README's block created three $(deployed CoreInstanceType) in $AWS_REGION, and the commands that it printed work"

    teardown=$(sed -n 's/^AWS bills for the cluster until you remove it: //p' "$work/deploy.log")
    "${new_shell[@]}" deploy/teardown.sh <<<jobnode >"$work/deploy.log" 2>&1 || fail "teardown.sh failed"
    says "no cluster was removed"
    step "in the default region, teardown.sh says that it removed no cluster"

    "${new_shell[@]}" "$teardown --secrets" <<<jobnode >"$work/teardown.log" 2>&1 || fail "teardown.sh failed"
    check_nothing_is_left
    step "the printed command removed everything: $teardown --secrets"
}

play_newcomer() {
    deploy WorkersMax=2 DrainTarget=10s
    voters_are 3 || fail "a node was in service before it was a voter"
    step "deploy.sh created a cluster of three $(deployed CoreInstanceType), despite a dnf lock, and it computed a job"

    run_printed_lines 4
    step "every command that it printed works, through the load balancer and on each node"

    document Managing | sed "s/i-0123456789abcdef0/$(aws ec2 describe-instances --output text \
        --query 'Reservations[0].Instances[0].InstanceId')/" >"$work/lines"
    (cd "$work" && bash -eux lines <<<"$ON_A_NODE" >managing.log 2>&1) || fail "a command in docs/ec2.md fails"
    [[ -s $work/jobs.backup && -s $work/curl.backup ]] || fail "there is no backup"
    # shellcheck source=/dev/null
    . "$HOME/.aws/jobnode-eu-central-1/env"
    is_refused DELETE jobs/1 || fail "anybody can cancel jobs"
    step "its administrator can get a backup, and a shell on a node"

    head -c 100000 /dev/urandom >"$work/dummy"
    for _ in {1..20}; do
        job=$(api "enqueue?iterations=5000000" -T "$work/dummy" | cut -d'"' -f4)
    done

    terminate_last
    step "one was terminated, drained, and left the voters"
    launch_new
    until_true are_in_service 4
    until_true voters_are 3
    step "a fourth replaced it"

    until_true all_done 20
    jobnode verify "$work/dummy" "$job"
    step "all 20 jobs are finished"
    play_growth

    document Removing | sed "s/$/ --yes --secrets/" >"$work/lines"
    bash -eu "$work/lines" >"$work/teardown.log" 2>&1 || fail "teardown.sh failed"
    check_nothing_is_left
    step "teardown.sh removed everything"
}

# Grows the queue beyond what three nodes can drain in time, then lets it empty: workers must scale out and back in.
play_growth() {
    # Scale the jobs to the measured throughput, so that they take more than a minute on any machine.
    size=$(jobnode status --json | sed 's/.*\],"iterationsPerSecond":\([0-9]*\).*/\1/')
    size=$((size * 80 / 200))
    iterations=$(count_iterations)
    document Watching | sed "s/seq 500/seq 200/; s/1e9/$size/; s/--watch//" >"$work/lines"
    (cd "$work" && bash -eux lines >growth.log 2>&1) || fail "a command in docs/ec2.md fails"
    # The target takes a second or two to reflect the new jobs, and only one minute passes here.
    until_true wants_two_workers
    let_a_minute_pass
    launch_new
    until_true are_in_service 6
    until_true workers_are_busy
    step "a long queue added two workers, and both are busy"

    until_true all_done 220
    iterations=$(($(count_iterations) - iterations))
    [ $iterations -le $((size * 220)) ] || fail "200 jobs of $size iterations took $iterations"
    until_true wants_no_workers
    for _ in {1..5}; do let_a_minute_pass; done
    stop_terminated
    until_true workers_are_gone
    have_signaled 4 || fail "a worker signaled for the core nodes"
    until_true events_are_complete
    jobnode events
    step "the queue is empty, nothing was computed twice, and the workers have left"
}

terminate_last() {
    local last
    last=$(aws ec2 describe-instances --filters Name=instance-state-name,Values=running --output text \
        --query 'Reservations[-1].Instances[-1].InstanceId')
    aws autoscaling terminate-instance-in-auto-scaling-group --no-should-decrement-desired-capacity --instance-id "$last" \
        >/dev/null
    stop_terminated
    until_true voters_are 2
}

# A start would only join a run that the timer has begun, and that may have read the status too early.
# systemd refuses a sixth start within ten seconds, unless reset-failed clears its count.
let_a_minute_pass() {
    for id in "${!launched[@]}"; do
        [ -z "${stopped[$id]:-}" ] || continue
        inside "$id" systemctl reset-failed jobnode-publish
        inside "$id" systemctl restart jobnode-publish
    done
}
count_iterations() {
    for id in "${!launched[@]}"; do
        inside "$id" curl -fsS http://127.0.0.1:5000/metrics 2>/dev/null || true
    done | awk '/^jobnode_iterations_total/ { sum += $2 } END { printf "%.0f", sum }'
}
nodes_wanted() { jobnode status --json | sed 's/.*"nodesWanted":\([0-9]*\).*/\1/'; }
wants_two_workers() { [ "$(nodes_wanted)" -ge 5 ]; }
wants_no_workers() { [ "$(nodes_wanted)" -le 3 ]; }
workers_are_busy() { [ "$(jobnode status --json | grep -o '"role":"worker"[^}]*"lanesBusy":[1-9]' | wc -l)" = 2 ]; }
events_are_complete() { [ "$(jobnode events | grep -c 'no longer a member')" -ge 3 ]; }
workers_are_gone() { [[ $(jobnode status --json) != *'"role":"worker"'* ]]; }

# Enables TLS and tokens on an open cluster, which must keep its results.
play_open() {
    deploy WorkersMin=0 SsmPath=
    for _ in {1..20}; do api "enqueue?iterations=1000" -d data >/dev/null; done
    until_true all_done 20
    step "an open cluster has 20 results"

    with_hosts deploy/deploy.sh || fail "deploy.sh failed"
    terminate_last
    launch_new
    until_true are_in_service 4
    until_true voters_are 3
    all_done 20 || fail "the update lost results"
    step "an update keeps them, and replaced one instance"

    before=$(running_instances)
    with_hosts deploy/deploy.sh SsmPath=/jobnode/jobnode || fail "deploy.sh failed"
    ! running_instances | grep -qxF "$before" || fail "the update kept an old node"
    until_true voters_are 3
    all_done 20 || fail "enabling TLS lost results"
    is_refused DELETE jobs/1 || fail "anybody can cancel jobs"
    step "TLS and tokens are enabled, every node was replaced after a signal, and the results are intact"
}

# An update to a package whose nodes cannot start, and a renewal of the certificate.
play_update() {
    local before jobs
    deploy WorkersMin=0
    # shellcheck source=/dev/null
    . "$HOME/.aws/jobnode-eu-central-1/env"
    for _ in {1..20}; do api "enqueue?iterations=1000" -d data >/dev/null; done
    until_true all_done 20
    jobs=$(list_results)
    step "a cluster has 20 results"

    ! deploy/deploy.sh DrainTarget=10M >"$work/deploy.log" 2>&1 || fail "deploy.sh accepted DrainTarget=10M"
    says "is not a time that the nodes accept"
    step "deploy.sh refuses DrainTarget=10M"

    fail_an_update
    aws s3 cp --only-show-errors "$(saved_backup)" "$work/jobs.backup"
    jobnode restore "$work/jobs.backup" --data-dir "$work/restored" >"$work/deploy.log" 2>&1 || fail "the backup is unusable"
    # The test job of deploy.sh is there too.
    says "21 jobs"
    step "the backup that it saved first has them too"

    before=$(served_certificate)
    document Renewing >"$work/lines"
    with_hosts bash -eu "$work/lines" || fail "renew.sh failed"
    until_true serves_other_than "$before"
    [ "$(list_results)" = "$jobs" ] || fail "a client does not trust the renewed certificate"
    step "renew.sh replaced the certificate, and clients keep their CA"

    before=$(served_certificate)
    aws ssm delete-parameter --name /jobnode/jobnode/ca-key.pem
    ! with_hosts deploy/renew.sh || fail "renew.sh did not wait for the clients to get the new CA"
    with_hosts deploy/renew.sh || fail "renew.sh failed"
    until_true serves_other_than "$before"
    api "enqueue?iterations=1000" -d data >/dev/null
    until_true all_done 21
    jobnode status
    step "without the CA's key, it moved the running cluster to a new CA"
}

# Deploys a package whose nodes cannot start to a cluster with 20 results.
fail_an_update() {
    local before jobs
    before=$(running_instances) jobs=$(list_results)
    mkdir "$work/broken"
    tar -C "$work/broken" -xzf artifacts/jobnode-linux-x64.tar.gz
    sed -i '/^\[Service\]/a Environment=JOBNODE_RETENTION=10M' "$work/broken/usr/lib/systemd/system/jobnode.service"
    (cd "$work/broken" && find usr -type f | tar -T - -c | gzip -1 >../broken.tar.gz)
    ! PACKAGE=$work/broken.tar.gz with_hosts deploy/deploy.sh || fail "deploy.sh ignored a node that cannot start"
    says "Received FAILURE signal"
    says "minutes or months"
    says "the stack keeps its settings"
    [ "$(running_instances)" = "$before" ] || fail "the failed update replaced a node"
    voters_are 3 || fail "the failed update lost a voter"
    [ "$(list_results)" = "$jobs" ] || fail "the failed update lost results"
    step "an update whose node cannot start says why and rolls back: the same three voters have all 20 results"
}

saved_backup() { sed -n 's/^Saved a backup as \(.*\)\.$/\1/p' "$work/deploy.log"; }
running_instances() {
    aws ec2 describe-instances --filters Name=instance-state-name,Values=running --output text \
        --query 'Reservations[].Instances[].[InstanceId]'
}
list_results() { jobnode jobs --state completed --json | grep -oE '"(id|result)":"[^"]*"'; }
served_certificate() { openssl s_client -connect "${address#http://}" </dev/null 2>/dev/null | openssl x509 -noout -serial; }
serves_other_than() {
    local serial
    serial=$(served_certificate) && [ "$serial" != "$1" ]
}

all_done() { api status | grep -q "\"completed\":$1,"; }

# shellcheck source=scripts/rehearsals/ec2/accounts.sh
. scripts/rehearsals/ec2/accounts.sh
# shellcheck source=scripts/rehearsals/ec2/vpcs.sh
. scripts/rehearsals/ec2/vpcs.sh
# shellcheck source=scripts/rehearsals/ec2/backups.sh
. scripts/rehearsals/ec2/backups.sh

start_cloud
case $1 in
    --) "${@:2}" ;;
    *)
        echo "$1:"
        "play_$1"
        ;;
esac
