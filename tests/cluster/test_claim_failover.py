"""The leader is killed under load, after Kafka has stored claims whose replies never reach their workers."""
import contextlib
import time

from lib import contract
from lib.cluster import Cluster, ClusterClient
from lib.observe import eventually
from lib.reply_relay import ReplyRelay
from lib.server import NIXIE

JOBS, SLOTS = 200, 8
WORKERS = [*contract.COMMANDS, "work"]


def start_worker(stack, kind, folder, servers):
    if kind == "work":
        command = [NIXIE, "work", kind, "--server", servers, "--jobs", str(SLOTS), "--lease", "300", "--", "echo", '{"event": "start"}']
        return stack.enter_context(contract.running(command, folder / kind))
    worker = stack.enter_context(contract.running(contract.COMMANDS[kind](), folder / kind))
    worker.call("connect", server=servers)
    worker.send("work", queue=kind, concurrency=SLOTS)
    return worker


def test_every_job_runs_once_within_30_seconds_of_a_failover(broker, tmp_path):
    cluster = Cluster(tmp_path, broker, "lost-replies", nodes=2)
    cluster.init()
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.stop)
        leader = cluster.start().leader()
        standby = next(node for node in cluster.nodes if node is not leader)
        client = stack.enter_context(contextlib.closing(ClusterClient(standby)))
        relays = {kind: stack.enter_context(ReplyRelay(leader.port)) for kind in WORKERS}
        workers = {kind: start_worker(stack, kind, tmp_path, f"{relays[kind].url},{standby.url}") for kind in WORKERS}
        for kind in WORKERS:
            relays[kind].lose_claim(after=3, is_silent=True)  # a kill alone would lose a reply only by chance
            client.queue(kind).put(max_deliveries=1)
            client.queue(kind).batch([{"payload": "job"}] * JOBS)
        eventually(lambda: all(relay.has_lost for relay in relays.values()))

        leader.kill()
        cluster.wait_for_answer(standby)
        deadline = time.monotonic() + 30

        def succeeded():
            return {kind: client.queue(kind).counts()["succeeded"] for kind in WORKERS}

        while set(succeeded().values()) != {JOBS}:
            assert time.monotonic() < deadline, succeeded()
            time.sleep(0.1)
        assert {kind: len(worker.events()) for kind, worker in workers.items()} == dict.fromkeys(WORKERS, JOBS)
