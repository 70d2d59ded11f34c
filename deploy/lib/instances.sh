# Sourced by deploy.sh. Chooses the package, the processor, the instance types, the subnets and the machine image.
# shellcheck shell=bash disable=SC2154,SC2034

# By iterations per dollar (docs/ec2-reference.md). Burstable types come last, because hashing exhausts their CPU credits.
x86_64_types=({c8a,c7a,m8a,m7a,c8i,c7i,c7i-flex,c6i,m7i,m7i-flex,m6i,c6a,c5}.large {c8a,c7a}.medium)
arm64_types=({c8g,c7g,m8g,m7g,c6g,m6g}.large {c8g,c7g,c6g}.medium)
burstable_types=(t3.small t4g.small t2.small)
# The vCPU quotas of the standard instance families. All others have their own, even dl, hpc, inf, mac and trn.
on_demand_quota=L-1216C47A spot_quota=L-34B43A08
standard_families='^([acdhimrtz]|im|is)[0-9]'
stock_image=/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-

# package_for PROCESSOR: prints the package's path. 'make dist' moves packages to artifacts/dist.
package_for() {
    local package=jobnode-linux-${1/x86_64/x64}.tar.gz
    [ -r "$artifacts/$package" ] || [ ! -r "$artifacts/dist/$package" ] || package=dist/$package
    echo "$artifacts/$package"
}

# processor_of PACKAGE: reads e_machine from the program's ELF header. Prints nothing if it cannot tell.
processor_of() {
    { tar -xzOf "$1" usr/bin/jobnode 2>/dev/null || true; } | head -c 19 | tail -c 1 | od -An -tu1 |
        awk '$1 == 62 { print "x86_64" } $1 == 183 { print "arm64" }' || true
}

# choose_processor: sets $processor, $switching if the cluster has another one, and $fallback if a new one may have Arm instead.
choose_processor() {
    local current
    current=$(deployed Processor)
    fallback='' switching=''
    processor=$(given Processor)
    processor=${processor:-$current}
    if [ -z "$processor" ] && [ -n "${PACKAGE:-}" ]; then
        processor=$(processor_of "$PACKAGE")
    elif [ -z "$processor" ] && [ -r "$(package_for arm64)" ]; then
        # A build on Apple silicon produces only Arm packages.
        if [ -r "$(package_for x86_64)" ]; then fallback=arm64; else processor=arm64; fi
    fi
    processor=${processor:-x86_64}
    [ "$processor" = "${current:-$processor}" ] || switching=yes
}

# choose_package: sets $package, which is empty if the cluster keeps the one it has, and its $checksum.
choose_package() {
    local built
    package=${PACKAGE:-$(package_for "$processor")}
    if [ -n "$existing" ] && [ -z "$switching" ] && [[ $package = deployed || (-z ${PACKAGE:-} && ! -r $package) ]]; then
        echo "The cluster keeps its package."
        package='' checksum=$(deployed PackageSha256)
        return
    fi
    [ -r "$package" ] || fail "$package does not exist. Run 'make archive' ('make dist' for arm64), or set PACKAGE to a" \
        "release's jobnode-linux-${processor/x86_64/x64}.tar.gz."
    built=$(processor_of "$package")
    [ "${built:-$processor}" = "$processor" ] ||
        fail "$package is for $built, but the nodes are $processor. Use another PACKAGE, or Processor=$built."
    checksum=$(sha256 "$package")
}

# read_offers: sets $subnets (lines of zone and subnet) and $offers (type and zone). Sets $catalog (type, vCPUs, eligibility for
# the free plan, processors) to the types that this account may launch.
read_offers() {
    local names where fields="InstanceType, VCpuInfo.DefaultVCpus, FreeTierEligible"
    fields+=", join(',', ProcessorInfo.SupportedArchitectures)"
    names=$(printf '%s,' "${x86_64_types[@]}" "${arm64_types[@]}" "${burstable_types[@]}" "$(parameter CoreInstanceType)" \
        "$(parameter WorkerInstanceTypes)" | tr -s , | sed 's/,$//')
    # Older accounts have no plan, and older versions of the AWS CLI lack this command.
    plan=${PLAN:-$(run aws freetier get-account-plan-state --region us-east-1 --query accountPlanType --output text \
        2>/dev/null || true)}
    case $plan in FREE | free) plan=free ;; *) plan='' ;; esac
    where=("Name=subnet-id,Values=$(parameter SubnetIds)")
    [ -n "$(parameter SubnetIds)" ] || where=("Name=vpc-id,Values=$(parameter VpcId)" "Name=default-for-az,Values=true")
    subnets=$(run aws ec2 describe-subnets --filters "${where[@]}" --query 'Subnets[].[AvailabilityZone, SubnetId]' \
        --output text) &&
        offers=$(run aws ec2 describe-instance-type-offerings --location-type availability-zone --output text \
            --filters "Name=instance-type,Values=$names" --query 'InstanceTypeOfferings[].[InstanceType, Location]') &&
        catalog=$(run aws ec2 describe-instance-types --filters "Name=instance-type,Values=$names" --output text \
            --query "InstanceTypes[].[$fields]" | awk -v plan="$plan" 'plan == "" || $3 == "True"')
}

# cpus_of TYPE PROCESSOR: prints the vCPUs that the type takes of the standard quotas, which is 0 for other families. Prints
# nothing unless the account may launch the type, and it has that processor.
cpus_of() {
    awk -v type="$1" -v processor="$2" -v standard="$standard_families" \
        '$1 == type && index($4, processor) { print (type ~ standard ? $2 : 0) }' <<<"$catalog"
}

# subnets_for TYPE: prints one subnet in each zone that offers the type.
subnets_for() {
    awk -v type="$1" 'NF == 2 && $1 == type { has[$2] = 1 } has[$1] && !seen[$1]++ { print $2 }' <<<"$offers"$'\n'"$subnets"
}

# require_type TYPE PROCESSOR ZONES: checks a type that the user has chosen.
require_type() {
    [ -n "$(cpus_of "$1" "$2")" ] || fail "$1 is not an instance type for Processor=$2 in $AWS_REGION${plan:+ on the free plan}."
    [ "$(subnets_for "$1" | wc -l)" -ge "$3" ] ||
        fail "a cluster needs subnets in three zones that offer $1. Choose another type, or SubnetIds=...,...,..."
}

# types_for PROCESSOR: prints the preferred types as TYPE:PROCESSOR.
types_for() {
    if [ "$1" = arm64 ]; then printf '%s:arm64\n' "${arm64_types[@]}"; else printf '%s:x86_64\n' "${x86_64_types[@]}"; fi
}

# read_quota CODE CONDITION GROUP: sets $limit, and $used to the vCPUs of the matching standard instances outside that group.
read_quota() {
    local fields="InstanceType, CpuOptions.CoreCount, CpuOptions.ThreadsPerCore"
    limit=$(run aws service-quotas get-service-quota --service-code ec2 --quota-code "$1" --query Quota.Value \
        --output text 2>/dev/null) || limit=1000000
    limit=${limit%.*}
    used=$(run aws ec2 describe-instances --filters Name=instance-state-name,Values=pending,running --output text \
        --query "Reservations[].Instances[?$2 && !(Tags[?Value=='$stack-$3'])][].[$fields]" |
        awk -v standard="$standard_families" '$1 ~ standard { sum += $2 * $3 } END { print sum + 0 }')
}

# choose_core_type: sets CoreInstanceType and SubnetIds, and may change $processor to $fallback. Picks the best type that three
# zones offer and that fits the vCPU quota, if possible with room for the extra node of a rolling update.
choose_core_type() {
    local type nodes candidates limit used spare candidate cpus least='' arm=''
    type=$(given CoreInstanceType)
    nodes=$(parameter CoreNodes)
    nodes=${nodes:-3}
    if [ -n "$type" ]; then
        [ -z "$fallback" ] || [ -z "$(cpus_of "$type" "$fallback")" ] || processor=$fallback
        require_type "$type" "$processor" 3
        candidates=$type:$processor
    else
        candidates=$(types_for "$processor" && { [ -z "$fallback" ] || types_for "$fallback"; } &&
            printf "%s:$processor\n" "${burstable_types[@]}")
    fi
    read_quota $on_demand_quota "InstanceLifecycle!='spot'" core

    for spare in 1 0 unchecked; do
        for candidate in $candidates; do
            type=${candidate%:*}
            cpus=$(cpus_of "$type" "${candidate#*:}")
            if [ -z "$cpus" ] || [ "$(subnets_for "$type" | wc -l)" -lt 3 ]; then continue; fi
            [ "${least:-$cpus}" -lt "$cpus" ] || least=$cpus
            if [ $spare = unchecked ]; then
                [ "${CHECKS:-}" = no ] || continue
            elif [ $(((nodes + spare) * cpus)) -gt $((limit - used)) ] || [[ $spare = 0 && -n $existing ]]; then
                continue
            fi
            processor=${candidate#*:}
            parameters+=("CoreInstanceType=$type")
            default SubnetIds "$(subnets_for "$type" | sed -n 1,3p | paste -sd, -)"
            echo "Core nodes: $type${plan:+, which the free plan allows}."
            [[ $type != t[0-9]* ]] || echo "Note: $type is burstable: under sustained load, AWS throttles it or charges more." >&2
            [ $spare = 1 ] || echo "Warning: your quota of $limit vCPUs has no room for the extra node that an update needs." \
                "$(quota_remedy $on_demand_quota $((used + (nodes + 1) * cpus)))" >&2
            return
        done
    done
    [ -n "$least" ] || fail "a cluster needs subnets in three zones that offer the same instance type for $processor" \
        "${plan:+on the free plan }in $AWS_REGION. Choose another region, CoreInstanceType=..., or SubnetIds=...,...,..."
    [ -z "$existing" ] || nodes=$((nodes + 1))
    if [[ -z $existing && $processor != arm64 && $nodes -le $((limit - used)) && -n $(cpus_of c6g.medium arm64) ]]; then
        arm="Arm nodes need only $nodes: run 'make dist', or set PACKAGE to a release's jobnode-linux-arm64.tar.gz. "
    fi
    fail "your quota is $limit vCPUs, of which $used are in use. This cluster needs $((nodes * least))." \
        "$arm$(quota_remedy $on_demand_quota $((used + nodes * least)))"
}

# Only warns: if EC2 refuses the extra node, the update merely rolls back.
check_room_for_extra_node() {
    local cpus needed limit used
    read_offers 2>/dev/null && read_quota $on_demand_quota "InstanceLifecycle!='spot'" core 2>/dev/null || return 0
    cpus=$(cpus_of "$(effective CoreInstanceType)" "$processor")
    needed=$((($(effective CoreNodes) + 1) * ${cpus:-0}))
    [ -z "$cpus" ] || [ $needed -le $((limit - used)) ] ||
        echo "Warning: your quota is $limit vCPUs, of which $used are in use. With its extra node, this update needs $needed." \
            "If EC2 refuses that node, the update rolls back. $(quota_remedy $on_demand_quota $((used + needed)))" >&2
}

# quota_remedy CODE NEEDED-VCPUS
quota_remedy() {
    echo "Request an increase (free): aws service-quotas request-service-quota-increase $aws_options" \
        "--service-code ec2 --quota-code $1 --desired-value $(($2 > 32 ? $2 : 32))"
}

# choose_worker_types: sets WorkerInstanceTypes to the six best that all the cluster's zones offer. One type that the region
# lacks would fail the whole group.
choose_worker_types() {
    local type zones chosen=''
    subnets=$(awk -v ids=",$(parameter SubnetIds)," 'index(ids, "," $2 ",")' <<<"$subnets")
    if [ -n "$(given WorkerInstanceTypes)" ]; then
        for type in $(given WorkerInstanceTypes | tr , ' '); do require_type "$type" "$processor" 1; done
        return
    fi
    zones=$(awk '!seen[$1]++' <<<"$subnets" | wc -l)
    for type in $(types_for "$processor" | sed -n 's/\(.*\.large\):.*/\1/p'); do
        [ -z "$(cpus_of "$type" "$processor")" ] || [ "$(subnets_for "$type" | wc -l)" -lt "$zones" ] || chosen+=,$type
    done
    chosen=$(cut -d, -f2-7 <<<"$chosen")
    parameters+=("WorkerInstanceTypes=${chosen:-$(parameter CoreInstanceType)}")
    echo "Workers: $(parameter WorkerInstanceTypes)."
}

# CloudFormation rolls back the whole stack if a group cannot reach its minimum. Beyond that, it only stops growing.
check_spot_quota() {
    local type cpus needed limit used
    cpus=$(for type in $(parameter WorkerInstanceTypes | tr , ' '); do cpus_of "$type" "$processor"; done | sort -n | sed -n 1p)
    # The types of the template's fixed list have two.
    needed=$(($(parameter WorkersMin) * ${cpus:-2}))
    read_quota $spot_quota "InstanceLifecycle=='spot'" workers
    [ $needed -le $((limit - used)) ] ||
        fail "your spot quota is $limit vCPUs, of which $used are in use. WorkersMin=$(parameter WorkersMin) needs $needed." \
            "Lower it for now. $(quota_remedy $spot_quota $((used + needed)))"
}

# choose_instances: a cluster keeps its types, unless they are given, cannot run the new processor, or are the template's fixed
# list and the nodes are being replaced anyway.
choose_instances() {
    local core='' workers='' quota='' ids
    [ -n "$existing" ] && [ -z "$switching" ] || core=yes workers=yes
    [[ -z $(given CoreInstanceType) || $(given CoreInstanceType) = "$(deployed CoreInstanceType)" ]] || core=yes
    [ -z "$(given WorkerInstanceTypes)" ] || workers=yes
    [ -n "$(parameter WorkerInstanceTypes)" ] || [ "$checksum" = "$(deployed PackageSha256)" ] || workers=yes
    if [[ ${CHECKS:-} != no && $(parameter WorkersMin) -gt $(deployed WorkersMin) ]]; then quota=yes; fi
    if [ -z "$core$workers$quota" ]; then
        return
    elif read_offers; then
        [ -n "$subnets" ] || fail "$(parameter VpcId) has no default subnets: specify SubnetIds=...,...,..., in three zones."
        [ -z "$core" ] || choose_core_type
        [ -z "$workers" ] || choose_worker_types
        [ -z "$quota" ] || check_spot_quota
    elif [ -z "$switching" ] && [[ ${CHECKS:-} = no || -n $existing ]]; then
        [ "$processor" != arm64 ] || default CoreInstanceType c7g.large
        ids=$(awk 'NR <= 3 { print $2 }' <<<"$subnets" | paste -sd, -)
        default SubnetIds "$ids"
    else
        fail "cannot list the subnets and instance types, see above. To deploy with default types, set CHECKS=no."
    fi
}

# choose_image: sets PinnedImageId. A cluster gets the latest image only if it is asked for, or if a new package replaces the
# nodes anyway.
choose_image() {
    local name image built
    [ -z "$(given PinnedImageId)" ] || return 0
    if [[ $checksum = "$(deployed PackageSha256)" && -n $(parameter PinnedImageId) && -z $(given ImageId)$switching ]]; then
        return
    fi
    name=$(parameter ImageId)
    if [ -z "$(given ImageId)" ] && [[ -z $name || $name = "$stock_image"* ]]; then
        name=$stock_image$processor
        parameters+=("ImageId=$name")
    fi
    image=$(run aws ssm get-parameters --names "$name" --query 'Parameters[].Value' --output text)
    [[ $image = ami-* ]] || fail "ImageId must be an SSM parameter that names a machine image, and $name is not."
    if [ "$name" != "$stock_image$processor" ]; then
        built=$(run aws ec2 describe-images --image-ids "$image" --query 'Images[].Architecture' --output text || true)
        [ "${built:-$processor}" = "$processor" ] || fail "$name is an image for $built. Specify an ImageId for $processor."
    fi
    parameters+=("PinnedImageId=$image")
}
