# Sourced by deploy.sh. Chooses the VPC, and derives from the subnets' route tables how nodes and clients reach each other.
# shellcheck shell=bash disable=SC2154

# What the nodes call, by the names of their VPC endpoints.
node_services=(s3 cloudformation ec2 autoscaling ssm ssmmessages logs monitoring)

# choose_vpc: sets VpcId, and checks the subnets that the user has chosen. Sets $is_default_network if there are none.
choose_vpc() {
    local vpc
    is_default_network=''
    [ -n "$(parameter SubnetIds)" ] || is_default_network=yes
    ! changes SubnetIds || check_subnets
    if [ -z "$(parameter VpcId)" ]; then
        vpc=$(run aws ec2 describe-vpcs --filters Name=is-default,Values=true --query 'Vpcs[0].VpcId' --output text)
        [[ $vpc = vpc-* ]] || fail "this region has no default VPC: specify SubnetIds=...,...,..."
        default VpcId "$vpc"
    fi
}

# describe_subnets IDS: prints lines of subnet, zone and VPC.
describe_subnets() {
    run aws ec2 describe-subnets --filters "Name=subnet-id,Values=$1" --query 'Subnets[].[SubnetId, AvailabilityZone, VpcId]' \
        --output text
}

# Prints two subnets of its input that share a zone, if there are any.
find_shared_zone() {
    sort -u | awk 'NF && $2 in seen && !found++ { print seen[$2] " and " $1 " are both in " $2 } { seen[$2] = $1 }'
}

check_subnets() {
    local found id vpc shared
    [[ $(parameter SubnetIds) =~ ^[a-z0-9-]+(,[a-z0-9-]+){2,}$ ]] ||
        fail "a cluster needs three subnets in three zones: specify SubnetIds=...,...,..."
    if ! found=$(describe_subnets "$(parameter SubnetIds)"); then
        [ "${CHECKS:-}" = no ] || fail "cannot read the subnets, see above. To use them unchecked, set VpcId and CHECKS=no."
        return
    fi
    for id in $(parameter SubnetIds | tr , ' '); do
        vpc=$(awk -v id="$id" '$1 == id { print $3 }' <<<"$found")
        [ -n "$vpc" ] || fail "there is no subnet $id in $AWS_REGION. Check SubnetIds and AWS_REGION."
        default VpcId "$vpc"
        [ "$vpc" = "$(parameter VpcId)" ] || fail "$id is in $vpc, but the cluster is in $(parameter VpcId). Check SubnetIds."
    done
    [ "$(awk '!seen[$2]++' <<<"$found" | wc -l)" -ge 3 ] || fail "a cluster needs subnets in three zones. Check SubnetIds."
    has_balancer || return 0
    shared=$(find_shared_zone <<<"$found")
    [ -z "$shared" ] || fail "$shared, but a load balancer takes one subnet per zone. Remove one from SubnetIds."
    had_balancer || return 0
    found+=$'\n'$(describe_subnets "$(deployed SubnetIds)")
    shared=$(find_shared_zone <<<"$found")
    [ -z "$shared" ] || fail "$shared, and a load balancer cannot swap the subnets of a zone in one update. $(without_balancer)"
}

# read_routes: sets $routes to lines of subnet and kind. A public subnet's default route leads to an internet gateway, a private
# one's leads elsewhere, such as to a NAT gateway, and an isolated one has none.
read_routes() {
    local tables id fields="join(',', Associations[].[SubnetId || (Main && 'main') || 'other'][])"
    fields+=", Routes[?DestinationCidrBlock=='0.0.0.0/0' && State=='active'].[GatewayId || 'other'][] | [0]"
    tables=$(run aws ec2 describe-route-tables --filters "Name=vpc-id,Values=$(parameter VpcId)" --output text \
        --query "RouteTables[?Associations].[$fields]") || return
    # A subnet without a table of its own uses the main one.
    routes=$(for id in $(parameter SubnetIds | tr , ' '); do
        awk -v id="$id" '
            { kind = "private" } $2 ~ /^igw-/ { kind = "public" } $2 == "None" { kind = "isolated" }
            index("," $1 ",", "," id ",") { own = kind } index("," $1 ",", ",main,") { main = kind }
            END { print id, (own != "" ? own : main) }' <<<"$tables"
    done)
}

# subnets_that_are PATTERN: prints those of these kinds, separated by commas.
subnets_that_are() { awk -v kinds="^($1)\$" '$2 ~ kinds { printf "%s%s", n++ ? ", " : "", $1 }' <<<"$routes"; }

# choose_addresses: sets PublicAddresses and Scheme. A cluster keeps both while it keeps its subnets and its load balancer.
choose_addresses() {
    local isolated
    changes SubnetIds || changes PublicAddresses || adds_balancer || return 0
    if ! read_routes; then
        echo "Note: the route tables could not be read. If the subnets are private, set Scheme=internal. If they are public," \
            "set PublicAddresses=yes." >&2
        return
    fi
    isolated=$(subnets_that_are isolated)
    # AWS makes default subnets public. Whoever has removed their route may have given them another way out.
    if [ -n "$isolated" ] && [ -n "$is_default_network" ]; then
        echo "Warning: the default subnets $isolated have no default route. Unless they reach AWS in another way, the stack" \
            "fails after half an hour. To use others, specify SubnetIds=...,...,..." >&2
        return
    fi
    if changes SubnetIds && [ -z "$(given PublicAddresses)" ]; then
        if [ -n "$(subnets_that_are public)" ]; then parameters+=(PublicAddresses=yes); else parameters+=(PublicAddresses=no); fi
    fi
    if [ -z "$(subnets_that_are public)" ]; then
        echo "The subnets have no route to an internet gateway, so the cluster can be reached only from your own network."
        had_balancer || [ -n "$(given Scheme)" ] || parameters+=(Scheme=internal)
    else
        [ "$(parameter PublicAddresses)" != yes ] ||
            echo "The subnets lead to an internet gateway, so the nodes get public addresses."
        ! adds_balancer || ! is_internal || is_given Scheme ||
            echo "The cluster keeps Scheme=internal. For a public load balancer, add: Scheme=internet-facing AllowedCidr="
    fi
    [ "${CHECKS:-}" = no ] || check_routes
}

check_routes() {
    local public closed stranded
    public=$(subnets_that_are public) closed=$(subnets_that_are 'private|isolated') stranded=$(subnets_that_are isolated)
    [ -z "$public" ] || [ -z "$closed" ] ||
        fail "SubnetIds mixes public subnets ($public) with ones that have no route to an internet gateway ($closed). Choose" \
            "subnets of one kind."
    if [ -n "$closed" ]; then
        [ "$(parameter PublicAddresses)" != yes ] ||
            fail "PublicAddresses=yes needs a route to an internet gateway, which $closed lack. Set PublicAddresses=no."
        if has_balancer && [ "$(effective Scheme)" != internal ]; then
            ! had_balancer || fail "the load balancer is public, and $closed are not. $(without_balancer)"
            fail "Scheme=internet-facing needs a route to an internet gateway, which $closed lack. Omit Scheme, or choose" \
                "public subnets."
        fi
    fi
    # Nodes that keep their network already reach AWS.
    changes SubnetIds || changes PublicAddresses || return 0
    # An internet gateway serves only instances that have a public address.
    case $(parameter PublicAddresses) in
        no) stranded+=$public ;;
        subnet) [ -z "$public" ] || stranded+=$(subnets_without_public_addresses) ;;
    esac
    [ -z "$stranded" ] || check_endpoints "$stranded"
}

subnets_without_public_addresses() {
    run aws ec2 describe-subnets --filters "Name=subnet-id,Values=$(parameter SubnetIds)" --output text \
        --query "join(', ', Subnets[?!MapPublicIpOnLaunch].SubnetId)"
}

# check_endpoints SUBNETS: without a way to the internet, the stack would wait half an hour for nodes that cannot even log.
check_endpoints() {
    local found service missing=''
    found=$(run aws ec2 describe-vpc-endpoints --filters "Name=vpc-id,Values=$(parameter VpcId)" --output text \
        --query 'VpcEndpoints[].[ServiceName]') || fail "cannot list the VPC's endpoints, see above. To go on, set CHECKS=no."
    for service in "${node_services[@]}"; do
        grep -q "\.$service\$" <<<"$found" || missing+=", $service"
    done
    [ -z "$missing" ] ||
        fail "nodes in $1 could not reach AWS. They need a public address and an internet gateway, a NAT gateway, or VPC" \
            "endpoints for: ${missing#, }. If they have another way, set CHECKS=no."
}

# choose_allowed_range: sets AllowedCidr. A request to a private address does not come from the caller's public one.
choose_allowed_range() {
    local range
    range=$(parameter AllowedCidr)
    if [ -n "$range" ]; then
        if is_internal && ! is_private "$range" && [ "$range" != 0.0.0.0/0 ]; then
            echo "Warning: $range is a public range, but clients reach this cluster from private addresses. To admit the" \
                "VPC instead, set AllowedCidr= without a value." >&2
        elif has_balancer && ! is_internal && is_private "$range"; then
            echo "Warning: $range is a private range, but clients reach the load balancer from public addresses. To admit" \
                "your own instead, set AllowedCidr= without a value." >&2
        fi
        return
    fi
    if is_internal; then
        range=$(run aws ec2 describe-vpcs --vpc-ids "$(parameter VpcId)" --query 'Vpcs[0].CidrBlock' --output text)
        echo "The VPC's addresses, $range, may call the API. To admit others, such as those of a VPN, set AllowedCidr."
    else
        own=$(own_address) range=$own/32
        [ -n "$own" ] ||
            fail "cannot determine your public IP. Specify who may call the API, for example AllowedCidr=203.0.113.0/24."
    fi
    default AllowedCidr "$range"
}
