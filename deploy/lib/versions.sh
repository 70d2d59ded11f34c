# Sourced by deploy.sh. Refuses stacks and packages that are too old for a rolling update. CHECKS=no does not skip this, because
# their voters would exit.
# shellcheck shell=bash disable=SC2154

oldest=0.35

# Reads a package, and prints the version in the title of its man page, if any. Its binary does not run on every machine.
read_version() {
    { tar -xzOf - usr/share/man/man1/jobnode.1.gz | gzip -dc; } 2>/dev/null | sed -n '1s/.*"jobnode \([0-9.]*\).*/\1/p' || true
}

is_supported() {
    [[ $1 =~ ^([0-9]+)\.([0-9]+)\. ]] && ((BASH_REMATCH[1] * 1000 + BASH_REMATCH[2] >= ${oldest%.*} * 1000 + ${oldest#*.}))
}

# A package without a man page names no version. That is no reason to refuse it if there is no cluster to harm.
check_package_version() {
    local version
    version=$(read_version <"$package")
    [ -z "$version$existing" ] || is_supported "$version" ||
        fail "$package is not a package of jobnode $oldest or later. Nothing was changed. Run 'make archive', or set PACKAGE" \
            "to a release's package."
}

# The stack's package is what its nodes run, and what a failed update returns to. Unlike a node, S3 answers in an outage too.
check_cluster_version() {
    local url version
    # An old template lacks these, whichever package it has.
    [[ -n $(deployed KeyPrefix) && -n $(deployed BackupBeforeUpdate) ]] || refuse_old_stack
    if [ -n "$package" ] && [ "$checksum" = "$(deployed PackageSha256)" ]; then
        version=$(read_version <"$package")
    else
        url=s3://$(deployed Bucket)/$(deployed KeyPrefix)package-$(deployed PackageSha256)
        version=$(run aws s3 cp --only-show-errors "$url" - | read_version) ||
            fail "$url cannot be read, so the cluster's version is unknown. Nothing was changed. You need s3:GetObject for it." \
                "If it was deleted, first run this with PACKAGE set to a copy."
    fi
    is_supported "$version" || refuse_old_stack
}

refuse_old_stack() {
    fail "the stack $stack or its package is from before $oldest. Nothing was changed. Upgrade the cluster to $oldest first:" \
        "run 'make archive' and deploy/deploy.sh in a checkout of $oldest, then run this again. Or save a backup, create a" \
        "stack with STACK=NAME deploy/deploy.sh, and restore it there. See 'Old EC2 stacks and Helm releases' in" \
        "docs/upgrading.md."
}
