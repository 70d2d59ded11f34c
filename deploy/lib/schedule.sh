# Sourced by deploy.sh. Decides which backups the stack gets: scheduled ones (ec2-backup.sh), and one before an update.
# shellcheck shell=bash disable=SC2154

has_schedule() { [ "$(effective BackupInterval)" != off ]; }
had_schedule() { [[ $(deployed BackupInterval) = [1-9]* ]]; }

# A backup has the digests of all ordinary jobs, which may be confidential. So an existing stack gets a schedule only on request,
# and BACKUP=no creates a stack without any backups.
choose_schedule() {
    if [ -n "$existing" ]; then
        [[ ${BACKUP:-yes} =~ ^(yes|true|1|on|no)$ ]] || fail "BACKUP must be yes or no, not '$BACKUP'."
        [ "${BACKUP:-}" != no ] || ! has_schedule ||
            echo "Warning: BACKUP=no does not end the scheduled backups of an existing stack. BackupInterval=off does." >&2
    elif [ "${BACKUP:-yes}" = yes ]; then
        default BackupInterval 1h
    elif [ "$BACKUP" != no ]; then
        fail "BACKUP must be yes or no, not '$BACKUP'."
    elif has_schedule; then
        fail "BACKUP=no creates a stack without backups, but BackupInterval asks for them. Omit one of the two."
    else
        parameters+=(BackupBeforeUpdate=no)
    fi
}

# A schedule ends the BACKUP=no with which the stack was created.
back_up_before_update() {
    if has_schedule && [ "$(deployed BackupBeforeUpdate)" = no ]; then parameters+=(BackupBeforeUpdate=yes); fi
    if [ "${BACKUP:-$(parameter BackupBeforeUpdate)}" != no ]; then
        save_backup "$(core_nodes)" ||
            fail "no backup could be saved, see above, so the stack is unchanged. To update it without one, set BACKUP=no."
    elif [ "$(parameter BackupBeforeUpdate)" = no ]; then
        echo "This update skips the backup, because the stack was created with BACKUP=no. To save one, set BACKUP=yes."
    fi
}
