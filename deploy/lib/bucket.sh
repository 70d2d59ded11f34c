# Sourced by several scripts. The stack's objects in S3. The bucket may also hold other stacks and the user's files.
# shellcheck shell=bash disable=SC2154

# Stack names are unique only within an account and a region. The last slash keeps "queue" apart from "queue-2".
prefix=jobnode/$account/$AWS_REGION/$stack/

# Object names include the checksum, so that a changed file triggers a rolling replacement of the instances. restore.sh
# names its temporary files alike, so that a teardown deletes any that are left.
upload_pattern='^(package|userdata|restore)-[0-9a-f]{64}$'
backup_pattern="^backup-$stack-[0-9]{8}T[0-9]{6}Z\$"

sha256() { openssl dgst -sha256 -r "$1" | cut -d' ' -f1; }

# Prints "BUCKET/KEY,BUCKET/KEY": the package and user data that the stack has, or last had, at the top level of a bucket.
unprefixed_objects() {
    if [ -n "$(deployed KeyPrefix)" ]; then
        deployed UnprefixedObjects
    elif [ -n "$(deployed Bucket)" ]; then
        echo "$(deployed Bucket)/package-$(deployed PackageSha256),$(deployed Bucket)/userdata-$(deployed UserDataSha256)"
    fi
}

# Uploads $package and the user data, and adds the parameters that name them. Earlier uploads stay, for a rollback.
upload_package() {
    local userdata key_prefix=$prefix
    userdata=$(sha256 "$folder/ec2-userdata.sh")
    [ -n "${BUCKET:-}" ] || [ -z "$(deployed Bucket)" ] || bucket=$(deployed Bucket)
    parameters+=("Bucket=$bucket" "PackageSha256=$checksum" "UserDataSha256=$userdata")
    if [ "$bucket $checksum $userdata" = "$(deployed Bucket) $(deployed PackageSha256) $(deployed UserDataSha256)" ]; then
        # A new prefix would replace every node, so a stack without one waits for an upload that does so anyway.
        key_prefix=$(deployed KeyPrefix)
    elif [ -n "$existing" ] && [ -z "$(deployed KeyPrefix)" ]; then
        parameters+=("UnprefixedObjects=$(unprefixed_objects)")
    fi
    parameters+=("KeyPrefix=$key_prefix")
    run aws s3api head-bucket --bucket "$bucket" >/dev/null 2>&1 || run aws s3 mb "s3://$bucket"
    run aws s3 cp --only-show-errors "$package" "s3://$bucket/${key_prefix}package-$checksum"
    run aws s3 cp --only-show-errors "$folder/ec2-userdata.sh" "s3://$bucket/${key_prefix}userdata-$userdata"
}

# Call it once the stack is deleted. An update may have moved the stack from one bucket to another.
clean_buckets() {
    local names name status=0
    names=$(printf '%s\n' "$default_bucket" "$bucket" "$(deployed Bucket)" "$(unprefixed_objects)" | cut -d/ -f1 | sort -u)
    for name in $names; do
        if run aws s3api head-bucket --bucket "$name" >/dev/null 2>&1; then
            clean_bucket "$name" || status=1
        elif [ "$name" = "${BUCKET:-}" ] || [ "$name" != "$default_bucket" ]; then
            echo "Warning: the bucket $name does not exist, or you may not read it." >&2
            [ "$name" != "${BUCKET:-}" ] || status=1
        fi
    done
    return $status
}

# is_own_bucket BUCKET: whether it is the one that deploy.sh creates when the user names none.
is_own_bucket() { [ "$1" = "$default_bucket" ] && [ "$1" != "${BUCKET:-}" ]; }

# clean_bucket BUCKET
clean_bucket() {
    local objects version key reason kept='' neighbors='' doubt='' status=0
    objects=$(list_objects "$1" "$prefix" package- userdata- "backup-$stack-") || return
    if cut -f2- <<<"$objects" | grep -E -e "$upload_pattern" -e "$backup_pattern" >/dev/null; then
        read_neighbors "$1"
    fi
    while IFS=$'\t' read -r version key; do
        [[ $key = "$prefix"* || $key =~ $upload_pattern || $key =~ $backup_pattern ]] || continue
        reason=$(reason_to_keep "$1" "$key")
        if [ -n "$reason" ]; then
            # A versioned bucket may hold thousands of scheduled backups, so one line stands for all.
            [[ $key != "${prefix}scheduled/"* ]] || key=${prefix}scheduled/
            kept+="Kept s3://$1/$key: $reason."$'\n'
        else
            delete_object "$1" "$key" "$version" || status=1
        fi
    done <<<"$objects"
    printf %s "$kept" | sort -u
    ! is_own_bucket "$1" || delete_bucket_if_empty "$1" || status=1
    return $status
}

# list_objects BUCKET PREFIX...: prints lines of version and key. The version is "-" if the caller may not list versions.
list_objects() {
    local start
    for start in "${@:2}"; do
        run aws s3api list-object-versions --bucket "$1" --prefix "$start" --output text \
            --query '[Versions, DeleteMarkers][].[VersionId, Key]' 2>/dev/null ||
            run aws s3api list-objects-v2 --bucket "$1" --prefix "$start" --output text --query "Contents[].['-', Key]" || return
    done
}

# read_neighbors BUCKET: sets $neighbors to the other stacks that use it, as lines of name, status, the two checksums and prefix.
# Sets $doubt if that may not show all that they need.
read_neighbors() {
    local policy regions region name fields='StackName, StackStatus'
    # Only a bucket policy can admit a role of another account, whose stacks are invisible from here.
    policy=$(run aws s3api get-bucket-policy --bucket "$1" --query Policy --output text 2>&1) ||
        [[ $policy = *NoSuchBucketPolicy* ]] || doubt="the bucket's policy cannot be read, so another account may use it"
    [[ $policy != *'"Allow"'* ]] || doubt="the bucket's policy may let another account use it"
    [ -z "$doubt" ] || return 0

    for name in PackageSha256 UserDataSha256 KeyPrefix; do
        fields+=", Parameters[?ParameterKey=='$name'].ParameterValue | [0]"
    done
    regions=$(run aws ec2 describe-regions --query 'Regions[].RegionName' --output text) ||
        doubt="the regions cannot be listed, and a stack in another one may use it"
    for region in $regions; do
        neighbors+=$(run aws cloudformation describe-stacks --region "$region" --output text \
            --query "Stacks[?Parameters[?ParameterKey=='Bucket' && ParameterValue=='$1']].[$fields]")$'\n' || {
            doubt="the stacks in $region cannot be listed, and one of them may use it"
            return 0
        }
    done
    neighbors=$(awk NF <<<"$neighbors")
    # The parameters do not show what an unfinished update would roll back to.
    name=$(awk '$2 ~ /^UPDATE_.*(IN_PROGRESS|FAILED)$/ { print $1; exit }' <<<"$neighbors")
    [ -z "$name" ] || doubt="the stack $name may need it to roll back its update"
}

# reason_to_keep BUCKET KEY: prints nothing for an object that is this stack's alone. Stacks without a prefix share the top level,
# where equal files have one key, and so have the backups of equally named stacks in two regions.
reason_to_keep() {
    local user
    if ! is_own_bucket "$1" && [[ ! ${2#"$prefix"} =~ $upload_pattern ]]; then
        echo "backups and other files in your bucket are yours to delete"
        return
    fi
    [[ $2 != "$prefix"* ]] || return 0

    user=$(awk -v key="$2" -v stack="$stack" '
        (key ~ /^backup-/ && $1 == stack) || ($5 !~ /\// && (key == "package-" $3 || key == "userdata-" $4)) { print $1; exit }
        ' <<<"$neighbors")
    if [ -n "$user" ]; then
        echo "another stack, $user, may need it"
    elif [ -n "$doubt" ]; then
        echo "$doubt"
    elif [[ $2 =~ $upload_pattern && ,$(unprefixed_objects), != *",$1/$2,"* ]]; then
        { is_own_bucket "$1" && [ -z "$neighbors" ]; } || echo "nothing shows which stack uploaded it"
    fi
}

# delete_object BUCKET KEY VERSION: without a version, a versioned bucket only hides the object, and AWS goes on billing for it.
delete_object() {
    [ "$3" = - ] || ! run aws s3api delete-object --bucket "$1" --key "$2" --version-id "$3" >/dev/null || return 0
    run aws s3api delete-object --bucket "$1" --key "$2" >/dev/null || return
    [[ $3 = - || $3 = null ]] || echo "Warning: version $3 of s3://$1/$2 could not be deleted, see above." >&2
}

delete_bucket_if_empty() {
    local output
    output=$(run aws s3api delete-bucket --bucket "$1" 2>&1) && return
    if [[ $output != *BucketNotEmpty* ]]; then
        echo "$output" >&2
        return 1
    fi
    echo "Kept the bucket $1, which is not empty. To see what it holds: aws s3 ls --recursive s3://$1 $aws_options"
}
