"""nixie try with Celery, which acknowledges tasks that fail, that it retries, and that it cannot decode."""
import json
import sys

import pika
import pytest
from trytools import reject, start_broker

TASKS = """
import os, celery, nixie
app = celery.Celery("tasks", broker="amqp://127.0.0.1:1")
if os.environ["HOOK"]:
    nixie.hooks.celery(app)

@app.task(name="bill", bind=True, max_retries=1)
def bill(self, action):
    if action == "fail":
        raise KeyError("card")
    if action == "retry":
        raise self.retry(exc=OSError("down"), countdown=0)
    if action == "ignore":
        raise celery.exceptions.Ignore()
    if action == "stop":
        os.kill(os.getppid(), 15)
"""
CELERY = [sys.executable, "-m", "celery", "-A", "worker", "worker", "-c", "1", "--without-mingle"]


@pytest.fixture
def broker(start, tmp_path):
    return start_broker(start, tmp_path)


def task(action, body=None, **headers):
    properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", correlation_id=action,
                                      headers={"task": "bill", "id": action, "lang": "py", "argsrepr": "()", "retries": 0, **headers})
    return body or json.dumps([[action], {}, {}]), properties


def run_celery(broker, tasks, hook):
    trials = reject(broker, "celery", tasks)
    trials.python(TASKS)
    return trials.run(CELERY, env={"HOOK": hook})


def test_celery_with_the_hook(broker):
    done = run_celery(broker, [task("pass", expires="2001-01-01T00:00:00+00:00"), task("fail"), task("retry")], "yes")
    assert done.results == ["fixed", "failing differently", "failing differently"], done
    assert [row["detail"] for row in done.rows[1:]] == ["KeyError: 'card', in bill (worker.py)", "OSError: down, in bill (worker.py)"]


def test_celery_without_the_hook_acknowledges_failures(broker):
    done = run_celery(broker, [task("pass"), task("fail"), task("retry")], "")
    assert (done.returncode, done.results) == (3, ["fixed", "unverified", "unverified"]), done


def test_celery_drops_a_task_that_it_cannot_decode(broker):
    done = run_celery(broker, [task("undecodable", body="[masked]"), task("ignore"), task("stop")], "yes")
    assert (done.returncode, done.results[:2]) == (3, ["unverified", "unverified"]), done
