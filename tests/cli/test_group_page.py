"""`nixie group` leads to the fix: the failing lines, a folded trace, the hook, and the redrive command."""
import json
import os
import subprocess
from datetime import UTC, datetime, timedelta
from typing import Any

import pika
import pytest
from clitools import Cli, wait_until
from deadtools import Mortuary

from lib.client import Client
from lib.server import NIXIE, environment
from lib.source_client import SourceClient

LIBRARY = "".join(f'  File "/usr/lib/python3/site-packages/requests/api.py", line {n}, in send\n    relay()\n' for n in (1, 2, 3))


def trace(line: int = 7, application: bool = True) -> str:
    own = f'  File "/srv/app/billing.py", line {line}, in charge\n    post()\n' if application else ""
    return f"Traceback (most recent call last):\n{LIBRARY}{own}{LIBRARY}ValueError: bad amount\n"


def page_of(cli: Cli, *details: str, **failure: Any) -> str:
    dead = Mortuary(cli)
    ids = [dead.die(detail=detail, **{"error_class": "ValueError", "error": "bad amount", **failure}) for detail in details]
    return "\n".join(cli.table("group", dead.group_of(ids[-1]))) + "\n"


def test_one_line_follows_the_culprit_and_several_get_a_table(cli: Cli) -> None:
    page = page_of(cli, trace(7), trace(7))
    assert "charge (billing.py), line 7\n" in page and "failed at" not in page
    page = page_of(cli, trace(9), version="1.5")
    assert "charge (billing.py), line" not in page
    rows = [row.split() for row in page.split("The letters failed at 2 lines:\n")[1].splitlines()[1:3]]
    assert [(row[0], row[1], row[-1]) for row in rows] == [("1", "9", "1.5"), ("2", "7", "1.4")]


def test_the_size_of_a_sample_is_stated(cli: Cli, live_client: Client) -> None:
    queue = live_client.queue(cli.queue)
    queue.batch([{"payload": "x"}] * 250)
    queue.settle([{"id": m["id"], "action": "fail", "permanent": True, "detail": trace(m["id"] % 2 + 1)} for m in queue.claim_many(250)])
    assert "The letters failed at 2 lines (examined the newest and oldest, 200 of 250):" in cli.table("group", queue.groups()[0]["key"])


def test_the_error_of_a_later_outage_is_shown_instead_of_an_old_letter(cli: Cli, live_client: Client) -> None:
    queue = live_client.queue(cli.queue)

    def fail_at(host: str, max_retries: int) -> None:
        queue.enqueue("x", max_retries=max_retries)
        queue.fail(queue.claim(), error=f"503 for url: https://{host}/x")

    queue.put(backoff={"kind": "fixed", "base_seconds": 600})
    fail_at("pay.example", 1)
    [group] = queue.groups()
    wait_until(lambda: datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S") > group["last_seen"])
    fail_at("ship.example", 3)
    page = "\n".join(cli.table("group", group["key"]))
    assert "ship.example" in page and "pay.example" not in page and "nixie redrive" in page
    assert "pay.example" in cli.ok("group", group["key"])[0]["newest_letter"]["last_error"]


def test_library_frames_are_folded(cli: Cli) -> None:
    heading, rest = page_of(cli, trace()).split("worker w1 (1.4)\n")
    folded, command = rest.split("The whole trace: nixie ")
    assert folded == ('  Traceback (most recent call last):\n    ... 3 library frames\n    File "/srv/app/billing.py", line 7, in charge\n'
                      "      post()\n    ... 3 library frames\n  ValueError: bad amount\n")
    assert "\n".join(cli.table(*command.splitlines()[0].split())).count("requests/api.py") == 6
    [group] = cli.ok("group", next(word for word in heading.split() if word.startswith("v3:")))
    assert group["newest_letter"]["detail"] == trace()


def test_a_trace_without_an_application_frame_stays_whole(cli: Cli) -> None:
    page = page_of(cli, trace(application=False))
    assert page.count("requests/api.py") == 6 and "whole trace" not in page


def test_application_frames_decide_what_is_folded(cli: Cli) -> None:
    cli.policy(application_frames=["requests/"])
    page = page_of(cli, trace().replace("post()\n", 'post()\n  File "/srv/app/pay.py", line 1, in pay\n'))
    assert "send (api.py), line 3\n" in page and page.count("requests/api.py") == 6 and "... 2 library frames" in page


@pytest.mark.parametrize("error_class, error, shown", [("Error", "bad amount", "  Error\n"), ("ValueError", "post()", "  post()\n")])
def test_a_class_or_message_that_the_trace_lacks_is_printed(cli: Cli, error_class: str, error: str, shown: str) -> None:
    assert f"(1.4)\n{shown}  Traceback" in page_of(cli, trace(), error_class=error_class, error=error)


def run_last_line(page: list[str], options: str) -> dict[str, Any]:
    """Only the page's own options name the server."""
    command = page[-1].replace("nixie redrive", f"nixie redrive {options}")
    env = environment({"PATH": f"{os.path.dirname(NIXIE)}:{os.environ['PATH']}"})
    done = subprocess.run(["bash", "-c", command], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, (command, done.stderr)
    return json.loads(done.stdout)


@pytest.mark.parametrize("moves", [False, True])
@pytest.mark.parametrize("name", ["plain", "it's $HOME & `more`", "-dash", "error:x", "*"])
def test_the_page_ends_with_a_redrive_command_that_works(cli: Cli, live_client: Client, name: str, moves: bool) -> None:
    queue = live_client.queue(name + cli.queue)
    if moves:
        live_client.queue(cli.queue).put()
        queue.put(dead_target={"queue": cli.queue})
    queue.batch([{"payload": "x"}] * 2)
    other, letter = (queue.fail(queue.claim(), permanent=True, error=error) for error in ("another bug", "this one"))
    key = letter["death"]["group"]
    page = cli.table("group", key, "--server", cli.url)
    run_last_line(page, "--yes --no-wait --sample 0")
    wait_until(lambda: queue.counts()["pending"] == 1)
    assert queue.claim()["id"] == letter["id"] and live_client.group(other["death"]["group"])["count"] == 1
    assert "nixie redrive" not in "\n".join(cli.table("group", key))


@pytest.mark.parametrize("headers, hook", [({}, "add a hook to an AMQP, SQS"), ({"task": "shop.charge", "id": "1", "lang": "py"}, "hooks.celery(app)")])
def test_a_cause_without_an_error_names_the_hook(cli: Cli, live_client: Client, headers: dict[str, str], hook: str) -> None:
    queue = live_client.queue(cli.queue)
    queue.enqueue("x", headers=headers, max_retries=1)
    page = "\n".join(cli.table("group", queue.fail(queue.claim())["death"]["group"]))
    assert "The worker reported no error" in page and hook in page and ("celery" in page) == bool(headers)
    assert "hook" not in page_of(cli, "")


def test_an_expired_message_needs_no_hook(cli: Cli, live_client: Client) -> None:
    queue = live_client.queue(cli.queue)
    queue.enqueue("x", ttl_seconds=1)
    [group] = wait_until(queue.groups)
    assert "hook" not in "\n".join(cli.table("group", group["key"]))


def test_the_letters_of_a_source_without_a_hook(start: Any, tmp_path: Any) -> None:
    broker, server = start(amqp="127.0.0.1:0", test_clock=False), start(test_clock=False)
    with pika.BlockingConnection(pika.ConnectionParameters(broker.host, broker.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for name in ("dlq", "work"):
            channel.queue_declare(name, durable=True)
        now = datetime.now(UTC)
        for currency, days in [("EUR", 3), ("USD", 3)] * 15 + [("CHF", 0)] * 10:
            death = {"count": 1, "reason": "rejected", "queue": "work", "exchange": "", "routing-keys": ["work"], "time": now - timedelta(days)}
            channel.basic_publish("", "dlq", json.dumps({"currency": currency}), pika.BasicProperties(headers={"x-death": [death]}))
    source = SourceClient(server, url=f"amqp://127.0.0.1:{broker.amqp_port}", dead=["dlq"], allow=["work"], observe_seconds=1)
    source.add("?probe=false")
    key = source.letters(40)[0]["death"]["group"]
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
    page = cli.table("group", key, "--server", cli.url)
    assert any(line.startswith("Differences between 10 dead letters since ") and line.endswith(" and 30 earlier letters:") for line in page)
    assert '  payload.currency is "CHF" in 100% of these letters and 0% of earlier letters' in page
    assert any("nixie.hooks.pika" in line for line in page)
    [group] = cli.ok("group", key)
    assert group["recent_comparison"]["hints"][0]["field"] == "payload.currency"
    run_last_line(page, "--yes --no-wait --sample 0")
    wait_until(lambda: Client(broker).queue("work").counts()["pending"] == 40)
