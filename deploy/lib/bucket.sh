# Sourced by several scripts. The stack's objects in S3. The bucket may also hold other stacks and the user's files.
# shellcheck shell=bash disable=SC2154

# Stack names are unique only within an account and a region. The last slash keeps "queue" apart from "queue-2".
prefix=jobnode/$account/$AWS_REGION/$stack/

# Object names include the checksum, so that a changed file triggers a rolling replacement of the instances. restore.sh
# names its temporary files alike, so that a teardown deletes any that are left.
upload_pattern='^(package|userdata|restore)-[0-9a-f]{64}$'

sha256() { openssl dgst -sha256 -r "$1" | cut -d' ' -f1; }

# Uploads $package and the user data, and adds the parameters that name them. Earlier uploads stay, for a rollback.
upload_package() {
    local userdata
    userdata=$(sha256 "$folder/ec2-userdata.sh")
    [ -n "${BUCKET:-}" ] || [ -z "$(deployed Bucket)" ] || bucket=$(deployed Bucket)
    parameters+=("Bucket=$bucket" "PackageSha256=$checksum" "UserDataSha256=$userdata" "KeyPrefix=$prefix")
    run aws s3api head-bucket --bucket "$bucket" >/dev/null 2>&1 || run aws s3 mb "s3://$bucket"
    run aws s3 cp --only-show-errors "$package" "s3://$bucket/${prefix}package-$checksum"
    run aws s3 cp --only-show-errors "$folder/ec2-userdata.sh" "s3://$bucket/${prefix}userdata-$userdata"
}

# Call it once the stack is deleted. An update may have moved the stack from one bucket to another.
clean_buckets() {
    local names name status=0
    names=$(printf '%s\n' "$default_bucket" "$bucket" "$(deployed Bucket)" | sort -u)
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
    local objects version key kept='' status=0
    objects=$(list_objects "$1") || return
    while IFS=$'\t' read -r version key; do
        [[ $key = "$prefix"* ]] || continue
        if is_own_bucket "$1" || [[ ${key#"$prefix"} =~ $upload_pattern ]]; then
            delete_object "$1" "$key" "$version" || status=1
        else
            # A versioned bucket may hold thousands of scheduled backups, so one line stands for all.
            [[ $key != "${prefix}scheduled/"* ]] || key=${prefix}scheduled/
            kept+="Kept s3://$1/$key: backups and other files in your bucket are yours to delete."$'\n'
        fi
    done <<<"$objects"
    printf %s "$kept" | sort -u
    ! is_own_bucket "$1" || delete_bucket_if_empty "$1" || status=1
    return $status
}

# list_objects BUCKET: prints lines of version and key under the prefix. The version is "-" if the caller may not list versions.
list_objects() {
    run aws s3api list-object-versions --bucket "$1" --prefix "$prefix" --output text \
        --query '[Versions, DeleteMarkers][].[VersionId, Key]' 2>/dev/null ||
        run aws s3api list-objects-v2 --bucket "$1" --prefix "$prefix" --output text --query "Contents[].['-', Key]"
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
