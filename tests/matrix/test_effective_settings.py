"""`nixie queues QUEUE --effective` reports what effective_settings.txt has recorded, for the queues of every protocol.

The file has all settings of the first queue. The other queues of the plain server have the lines in which they differ from that one, and
those of the other servers the lines in which they differ from the plain server's. After an intended change, run this test with
NIXIE_RECORD=1, and review the difference.
"""
import difflib
import json
import os
import pathlib

from lib.recommended import recommended_settings
from lib.server import Server, run
from matrix.cell import Node
from matrix.declarations import ROWS, http

RECORD = pathlib.Path(__file__).with_name("effective_settings.txt")
ALL_DEFAULTS = {
    "max_retries": "6", "retry_rejected": "false", "backoff.kind": "fixed", "backoff.base_seconds": "5", "backoff.jitter": "full",
    "lease_seconds": "1m", "max_attempt_seconds": "2m", "protect": "true", "outage_share": "30%", "outage_seconds": "4h",
    "objectives.finish_seconds": "2h", "objectives.success_seconds": "1d", "objectives.dead_share": "0", "objectives.dead_per_hour": "2.5"}
POLICIES = {
    "built-in values": {"max_retries": 3, "lease_seconds": 300, "protect": False, "outage_seconds": 3600},
    "own protection": {"protect": True, "retry_rejected": False, "outage_share": 0.25, "max_attempt_seconds": 30, "keep_sent_seconds": 0},
    "protect only": {"protect": True, "backoff": {"cap_seconds": 60}},
    "unprotected breaker": {"protect": False, "breaker": {}},
    "dead letters": {"role": "dead_letters"},
    "protected error queue": {"error_queue": True, "protect": True},
    "no objectives": {"objectives": {}},
    "declined objectives": {"objectives": {"finish_seconds": "off", "dead_share": "off"}},
    "own dead_per_hour": {"objectives": {"dead_per_hour": 3, "success_seconds": 60}},
    "no deaths": {"objectives": {"dead_share": 0}},
}
QUEUES = {name: ROWS[name] for name in [
    "http", "http breaker", "amqp reject ttl dlx", "amqp reject policy ttl", "amqp delivery-limit", "amqp delayed retry",
    "amqp lost channel", "sqs", "sqs maxReceiveCount", "pubsub", "pubsub max attempts", "servicebus", "servicebus sessions"]
} | {name: http(policy=policy) for name, policy in POLICIES.items()} | {"push": http(policy={"push": {"url": "http://127.0.0.1:9/"}})}


def default_flags(defaults):
    return [f"--default.{name}={value}" for name, value in defaults.items()]


def servers(folder):
    return {"plain": [],
            "nixie init": [f"--{name}={value}" for name, value in recommended_settings(folder / "init").items() if name.startswith("default.")],
            "all defaults": default_flags(ALL_DEFAULTS),
            "defaults that are off": default_flags({"protect": "false", "outage_share": "30%", "objectives.finish_seconds": "off"})}


def effective_lines(node, name):
    queue = name.replace(" ", "-")
    QUEUES[name].declare(node, queue)
    done = run("queues", queue, "--effective", "--json", "--server", f"http://127.0.0.1:{node.server.port}")
    assert done.returncode == 0, done.stderr
    return [f"{s['name']} = {json.dumps(s['value'])} ({s['origin']}{' ' + s['source'] if s['source'] else ''})"
            + (", overrides" if s["overrides"] else "") for s in json.loads(done.stdout)]


def differences(plain, lines):
    """Each line has the position at which it belongs, so the order is recorded too."""
    for kind, plain_start, plain_end, start, end in difflib.SequenceMatcher(None, plain, lines).get_opcodes():
        if kind != "equal":
            names = {line.split()[0] for line in lines[start:end]}
            yield from (f"  without {line}" for line in plain[plain_start:plain_end] if line.split()[0] not in names)
            yield from (f"  {index:2} {lines[index]}" for index in range(start, end))


def test_the_effective_settings_are_the_recorded_ones(tmp_path):
    report, plain = [], {}
    for number, (title, flags) in enumerate(servers(tmp_path).items()):
        with Server(tmp_path / f"data-{number}", *flags, "--push-allow", "127.0.0.1", amqp="127.0.0.1:0") as server:
            node = Node(server)
            for name in QUEUES:
                lines = effective_lines(node, name)
                report += [f"{title}: {name}", *differences(plain.get(name, plain.get("http", [])), lines)]
                plain.setdefault(name, lines)
            node.disconnect()
    if os.environ.get("NIXIE_RECORD"):
        RECORD.write_text("\n".join(report) + "\n")
    assert report == RECORD.read_text().splitlines()
