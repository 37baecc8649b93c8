"""Spring AMQP's RepublishMessageRecoverer with Nixie as its broker, and the commands of docs/guides/error-queues.md."""
import pytest

from lib import java, runbook
from lib.client import Client
from lib.jobs import Jobs, counts
from lib.observe import eventually
from lib.server import ROOT, Server
from lib.storage import server_env

PAGE = "docs/guides/error-queues.md"
APPLICATION = ROOT / "tests/sources/rabbitmq/apps/spring"


@pytest.mark.heavy
def test_spring_amqp(tmp_path):
    classpath = java.compile_folder(APPLICATION, tmp_path)
    with Server(tmp_path / "data", test_clock=False, amqp="127.0.0.1:0") as server:
        client = Client(server)
        orders, jobs = client.queue("orders"), Jobs(client)
        client.queue("orders.dlq").put()
        runbook.run("Set up", server_env(server), page=PAGE)
        with java.running(classpath, tmp_path, "-Dtraces=true", "Shop", str(server.amqp_port), "orders", "3") as output:
            def has_letters(query):
                output()
                return len(client.letters(f"queue:orders {query}")) == 3

            eventually(lambda: has_letters("redrives:0"), 120)
            [cause] = orders.groups()
            assert cause["title"] == "java.lang.IllegalStateException: no stock"
            assert "Shop.handleMessage" in cause["culprit"]

            job = jobs.redrive(queue="orders", stop_if=1)
            eventually(lambda: has_letters("redrives:1"))
            assert counts(jobs.read(job), "succeeded", "died_again") == (0, 3)
            assert [(g["key"], g["total"]) for g in orders.groups()] == [(cause["key"], 6)]

            jobs.cancel_all()
            (tmp_path / "fixed").touch()
            runbook.run("Inspect and redrive", server_env(server), page=PAGE)
        assert sorted(line for line in (tmp_path / "ledger").read_text().splitlines() if "done" in line) == ["done 0", "done 1", "done 2"]
        assert client.letters() == []
        assert client.queue("orders.dlq").counts()["pending"] == 0
