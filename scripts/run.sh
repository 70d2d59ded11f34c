#!/usr/bin/env bash
# Starts one node. Usage: scripts/run.sh API_PORT CLUSTER_PORT DATA_FOLDER
set -euo pipefail

api=127.0.0.1:${1:?usage: scripts/run.sh API_PORT CLUSTER_PORT DATA_FOLDER}
cluster=127.0.0.1:${2:?the cluster port is missing}
data=${3:?the data directory is missing}
cd "$(dirname "$0")/.."

for address in "$api" "$cluster"; do
    if (exec 3<>"/dev/tcp/${address/:/\/}") 2>/dev/null; then
        echo "run: port ${address#*:} is in use. Choose others: make run PORT=5100 CLUSTER_PORT=5101" >&2
        exit 1
    fi
done

cat <<TEXT
Starting a node with its data in $data. Press Ctrl+C to stop it. Try this in another terminal:

  curl -T README.md "http://$api/enqueue?iterations=1000000"
  curl -X POST "http://$api/pullCompleted?top=10"
  curl "http://$api/status"

TEXT
exec artifacts/jobnode serve --listen "$api" --cluster-listen "$cluster" --data-dir "$data"
