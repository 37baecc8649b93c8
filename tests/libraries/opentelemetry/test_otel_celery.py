"""An unmodified Celery worker under opentelemetry-instrument."""
import json
import pathlib
import sys
import uuid

import pika
import pytest

from lib import runbook, sdk
from lib.observe import metric
from lib.otel_worker import GUIDE, cause_of, running, sample, server_with_token

SOURCE = pathlib.Path(__file__).resolve().parent / "celery"


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with server_with_token(tmp_path_factory.mktemp("server")) as client:
        yield client


@pytest.fixture(scope="module")
def worker(admin, tmp_path_factory):
    folder = tmp_path_factory.mktemp("celery")
    sdk.python(SOURCE)
    install, command = runbook.blocks("Celery", GUIDE)
    pinned = (SOURCE / "requirements.txt").read_text()
    assert all(f"{package}==" in pinned for package in install.replace("\\\n", "").split()[2:])
    (folder / "celeryconfig.py").write_text(sample(GUIDE, "python") + "worker_concurrency = 1\n")
    variables = {"PATH": f"{SOURCE}/build/bin:{pathlib.Path(sys.executable).parent}:/bin", "PYTHONPATH": f"{SOURCE}/build:{SOURCE}",
                 "CELERY_CONFIG_MODULE": "celeryconfig", "CELERY_BROKER_URL": f"amqp://127.0.0.1:{admin.server.amqp_port}",
                 "C_FORCE_ROOT": "1"}
    with running(admin, command, folder, variables) as process:
        process.until(lambda: admin.get("/queues/celery").status == 200, lambda: "the worker did not declare its queue")
        yield process


def send_task(admin, order, **headers):
    properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8",
                                      headers={"lang": "py", "task": "tasks.charge", "id": str(uuid.uuid4()), **headers})
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", admin.server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "celery", json.dumps([[order], {}, {}]), properties)


def exceptions_received(admin):
    return metric(admin, "nixie_otlp_errors_reported_total") + metric(admin, "nixie_otlp_errors_duplicate_total")


@pytest.mark.parametrize(("order", "headers", "records"), [
    pytest.param(1, {}, 2, id="span_and_log"),
    pytest.param(2, {"traceparent": f"00-{'a' * 32}-{'b' * 16}-00"}, 1, id="unsampled"),
])
def test_a_failed_task_has_its_exception(admin, worker, order, headers, records):
    before = exceptions_received(admin)
    send_task(admin, order, **headers)
    worker.until(lambda: exceptions_received(admin) == before + records, lambda: f"the worker did not export {records} records")
    letter, cause = cause_of(worker, admin, f"no answer for order {order}")
    assert letter["error_class"] == "tasks.PaymentTimeoutError"
    assert letter["death"]["worker_version"] == "1.4.2"
    assert "PaymentTimeoutError: no answer for order" in cause["title"]
    assert cause["culprit"] == "charge (tasks.py)"
    assert cause["total"] == cause["count"] == len(admin.letters())
