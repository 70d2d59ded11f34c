#!/usr/bin/env bash
# Saves a backup through this machine's node, for jobnode-backup.service. Installed as /usr/lib/jobnode/backup.
set -euo pipefail

exec jobnode backup "$BACKUP_DIR" --keep "$BACKUP_KEEP" --local-node
