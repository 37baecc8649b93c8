"""Writes the archives in stored/ that a release lacks, with its own program. Needs the Git history, Java for Kafka, and PostgreSQL.

usage, in tests/: /usr/bin/python3 -m release.generate_stored_data [COMMIT...]     by default the newest release
"""
import contextlib
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

from lib.client import FORM, Client, at
from lib.kafka_admin import Topic
from lib.kafka_client import KafkaClient, single_broker, unique
from lib.observe import eventually
from lib.recommended import written_settings
from lib.server import environment
from lib.source_client import SourceClient

from . import client_data, cluster_data, outbox_data, source_data
from .archives import archive, pack
from .checkpoints import SMALL_SEGMENTS, write_checkpoint
from .conftest import PREVIOUS, Released, build
from .storage import ERROR, Plain, fill_over_amqp, fill_over_http
from .stored_data import (NOW, OFFLINE, SINCE_0_2, SINCE_0_3, SINCE_0_9, SINCE_0_10, defaults_answers, history_answers, outbox_answers,
                          queue_answers, source_answers)
from .topics import save_topic
from .workload import fill


def write_queues(commit, program, folder):
    flags = OFFLINE if commit in SINCE_0_3 else SMALL_SEGMENTS
    with Released(program, folder / "data", *flags, amqp="127.0.0.1:0") as server:
        client = Plain(server, now=at(0))
        answers = fill(commit, server, client)
        if commit in SINCE_0_3:
            write_checkpoint(server, client)
        else:
            client.close()
            server.restart()
        if commit in SINCE_0_2:
            answers["history"] = history_answers(server)
        client.kill("latest", "after the restart")
        answers["queues"] = queue_answers(commit, server, answers["project"])
        if commit in SINCE_0_2:
            subprocess.run([program, "backup", folder / "backup", "--server", f"127.0.0.1:{server.port}"], env=environment(), check=True)
        server.kill()
    return answers


@contextlib.contextmanager
def frozen_copy(program, data):
    """Sources need the real clock. Their answers come from a copy under the test clock, so that they can be repeated on any date."""
    with tempfile.TemporaryDirectory() as folder, Released(program, shutil.copytree(data, f"{folder}/copy"), *OFFLINE) as server:
        yield server


def write_source(program, folder, broker):
    kafka = KafkaClient(broker.bootstrap)
    with Released(program, folder / "source", *SMALL_SEGMENTS, test_clock=False) as server:
        topic, dlt = kafka.create_topic(), kafka.create_topic()
        source = SourceClient(server, url=kafka.url, dead=[dlt], allow=[topic], options={"refresh-ms": "500"})
        ids, job = source_data.fill(source, kafka, topic, dlt)
        write_checkpoint(server, Client(server))
        server.kill()
    arguments = {"now": time.strftime(FORM, time.gmtime(time.time() + 1)), "ids": ids}
    with frozen_copy(program, server.data) as frozen:
        return {"source arguments": arguments, "source": source_answers(frozen, **arguments), "sending job": job}


def write_outbox(program, folder):
    now = outbox_data.write(program, folder)
    with frozen_copy(program, folder / "outbox") as frozen:
        return {"outbox time": now, "outbox": outbox_answers(frozen, now)}


def write_defaults(program, folder):
    """One queue inherits the defaults. The other declares values that equal the built-in ones, and turns an objective off."""
    subprocess.run([program, "init", folder / "init"], env=environment(), stdout=subprocess.DEVNULL, check=True)
    flags = [f"--{name}={value}" for name, value in written_settings(folder / "init/nixie.conf").items() if name.startswith("default.")]
    shutil.rmtree(folder / "init")
    with Released(program, folder / "defaults", *OFFLINE, *flags) as server:
        client = Plain(server, now=at(0))
        client.ask("PUT", "/queues/declares", {"max_retries": 3, "protect": False, "objectives": {"dead_share": "off"}})
        for queue in ("inherits", "declares"):
            for _ in range(12):
                client.kill(queue, "x")
            client.enqueue(queue, "waits for a retry")
            client.settle(client.claim(queue), "fail", retry_after_seconds=3600, **ERROR)
        client.now = NOW
        client.ask("GET", "/queues")
        write_checkpoint(server, client)
        answers = defaults_answers(server)
        server.kill()
    return {"defaults flags": flags, "defaults": answers}


def write_server(commit, program, folder, broker):
    answers = write_queues(commit, program, folder)
    if commit in SINCE_0_3:
        answers |= write_source(program, folder, broker)
    if commit in SINCE_0_9:
        answers |= write_outbox(program, folder)
    if commit in SINCE_0_10:
        answers |= write_defaults(program, folder)
    return answers


def write_clients(commit, program, folder, _):
    return client_data.write(commit, program, folder)


def write_source_with_topics(_, program, folder, broker):
    answers = write_source(program, folder, broker)
    definition = answers["source"]["definition"]
    for name in *definition["dead"], *definition["allow"]:
        save_topic(broker, name, folder / name)
    return answers


def write_cluster(commit, program, folder, broker):
    """Two clusters of one node. The topic `whole` begins with the first claim, and compaction has trimmed the other."""
    answers = {}
    for kind in cluster_data.KINDS:
        topic = unique()
        size = "256K" if kind == "trimmed" else "4M"
        subprocess.run([program, "cluster", "init", cluster_data.url(broker, topic), "--segment-bytes", size], env=environment(), check=True)
        flags = *cluster_data.flags(broker, topic, "old"), *(OFFLINE if commit in SINCE_0_3 else SMALL_SEGMENTS)[2:]
        with Released(program, folder / kind, *flags, amqp="127.0.0.1:0") as node:
            cluster_data.wait_until_leading(node)
            client = Plain(node, now=at(0))
            if kind == "trimmed":
                project = fill(commit, node, client)["project"]
                eventually(lambda topic=topic: Topic(broker, topic).first_offset() > 0)
            else:
                project = None
                fill_over_http(client)
                fill_over_amqp(node.amqp_port)
            node.restart()  # the answers must not depend on what only the process knew
            cluster_data.wait_until_leading(node)
            answers[kind] = {"project": project, "state": cluster_data.state(commit, node, kind, project)}
            eventually((node.data / "replica").exists)
            node.kill()
        save_topic(broker, topic, folder / f"{kind} topic")
    return answers


def writers(commit):
    """By the name of the archive."""
    return ({commit: write_server, f"clients/{commit}": write_clients}
            | ({f"cluster/{commit}": write_cluster} if commit in SINCE_0_2 else {})
            | ({f"source/{commit}": write_source_with_topics} if commit in SINCE_0_3 else {}))


def main(commits):
    with tempfile.TemporaryDirectory() as home, single_broker(home) as broker:
        for commit in commits:
            for name, write in writers(commit).items():
                if not archive(name).exists():
                    folder = pathlib.Path(tempfile.mkdtemp(dir=home))
                    pack(name, folder, write(commit, build(commit) / "build/nixie", folder, broker))
                    print(archive(name))


if __name__ == "__main__":
    main(sys.argv[1:] or [PREVIOUS])
