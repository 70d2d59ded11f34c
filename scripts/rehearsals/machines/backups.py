"""Turns on the package's backup timer by the manual, and restores a backup that it has made."""

from pathlib import Path

from cluster import Cluster, Status
from machine import Machine
from report import require_within, step

PAGE = Path("docs/operations.md")
OTHER_DISK = "/mnt/backups/jobnode"


def save_by_timer(server: Machine) -> None:
    section = PAGE.read_text().partition("\n### Scheduled backups\n")[2].partition("\n### ")[0]
    for block in section.split("```")[1::2]:
        server.run("set -e" + block.removeprefix("sh"))
    # The default would add up to an hour of waiting.
    drop_ins = "/run/systemd/system/jobnode-backup.timer.d"
    server.run(f"sudo mkdir {drop_ins} && printf '%s\\n' [Timer] OnActiveSec=1 AccuracySec=1 RandomizedDelaySec=0 | "
               f"sudo tee {drop_ins}/now.conf && sudo systemctl daemon-reload && sudo systemctl try-restart jobnode-backup.timer")
    directory = server.root / OTHER_DISK.lstrip("/")
    require_within(60, lambda: None if any(directory.glob("*.backup")) else f"the timer has saved no backup on {server}")
    step(f"by the manual, the timer on {server} has saved a backup in {OTHER_DISK}")


def restore(cluster: Cluster, first: Machine) -> None:
    """Takes the steps under 'Restoring a backup'."""
    first.run(f"sudo sh -c 'jobnode check $(ls {OTHER_DISK}/*.backup | tail -n 1)'")
    for node in cluster.nodes:
        node.run("sudo systemctl disable --now jobnode")
    for node in cluster.nodes:
        node.run("sudo sh -c 'mkdir -m 700 /var/lib/jobnode-old && mv /var/lib/jobnode/* /var/lib/jobnode-old'")
    first.run("sudo mv /var/lib/jobnode-old/credentials /var/lib/jobnode")
    first.run(f"sudo jobnode restore {OTHER_DISK} --data-dir /var/lib/jobnode && sudo systemctl enable --now jobnode")
    require_within(60, lambda: None if (status := Status.read(first)).is_ready else str(status))
    cluster.id = Status.read(first).fields["clusterId"]
    for node in cluster.nodes:
        if node is not first:
            invitation = cluster.invite("node" if node in cluster.servers else "compute-only")
            node.run(f"sudo jobnode join {invitation} --data-dir /var/lib/jobnode && sudo systemctl enable --now jobnode")
    step(f"that backup is restored on {first}, and the others have joined again")
