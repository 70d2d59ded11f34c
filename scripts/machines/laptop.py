"""What the user of the laptop does, through NAT, whenever the cluster has returned."""

import itertools

import manual
from cluster import Cluster
from jobs import chain
from report import Finding, step


class Laptop:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._machine = cluster.laptop
        self._numbers = itertools.count()

    def work(self) -> None:
        self._reach_cluster()
        self._use_cli()

    def _reach_cluster(self) -> None:
        done = self._machine.try_run("jobnode status")
        if done.returncode == 0:
            return
        saved = "".join(file.read_text() for file in self._cluster.login.iterdir())
        knows_a_server = any(f"{server.address}:" in saved for server in self._cluster.servers)
        if knows_a_server or "run 'jobnode login'" not in done.stderr:
            raise Finding(f"the cluster works, but the laptop says: {(done.stdout + done.stderr).strip()}")
        step("as its error says, the laptop logs in again")
        manual.paste("laptop", self._machine, self._cluster.invite("client operator --scopes admin"))

    def _use_cli(self) -> None:
        name = f"file-{next(self._numbers)}"
        printed = self._machine.run(f"printf {name} >{name} && jobnode enqueue {name} --iterations 1000 --wait")
        if chain(name.encode(), 1000) not in printed:
            raise Finding(f"the laptop gets a wrong result for {name}: {printed}")
