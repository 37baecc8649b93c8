"""A hook loses no work, needs no message ID, and gives its worker one identity."""
# ruff: noqa: F811
import contextlib
import json

import pika
import pytest

from lib import guides, sdk
from lib import python_hooks as hooks
from lib.celery_workers import SAMPLE, broker, celery_packages, celery_worker, tasks  # noqa: F401
from lib.observe import eventually
from lib.python_hooks import PATIENT, packages
from lib.python_library import AWS, SHOP_CAUSE, causes, samples


def identities(queue):
    events = [event for message in queue.all() for event in queue.attempts(message)] + [letter["death"] for letter in queue.letters()]
    return {(event["worker"], event["worker_version"]) for event in events if event.get("worker")}


def finish_after_redelivery(worker, tasks):
    worker.wait_for(lambda: worker.notes().count("start") > 1)
    worker.signal("finish")
    worker.wait_for(lambda: tasks.counts()["succeeded"] == 1)


def test_a_task_runs_again_on_a_broker_that_enforces_its_timeout(celery_worker, broker):
    """As RabbitMQ does."""
    worker = celery_worker("""
import kombu
app.conf.broker_transport_options = {"client_properties": {"x-nixie-no-ack-timeout": False}}
app.conf.task_queues = [kombu.Queue("celery", queue_arguments={"x-consumer-timeout": 2000})]
slow.delay()""")
    worker.wait_for(worker.notes)
    finish_after_redelivery(worker, broker.client.queue("celery"))


def test_a_task_runs_again_beyond_the_visibility_timeout(celery_worker, broker, tasks):
    worker = celery_worker('app.conf.broker_transport_options = {"is_secure": False}\nslow.delay()',
                           CELERY_BROKER_URL=f"sqs://key:secret@127.0.0.1:{broker.port}", **AWS)
    worker.wait_for(worker.notes)
    tasks.extend(tasks.all()[0]["id"], lease_seconds=1)
    finish_after_redelivery(worker, tasks)


def test_the_time_limit_frees_the_processes_of_hung_tasks(celery_worker, tasks):
    tasks.put(max_attempt_seconds=3, max_retries=2)
    worker = celery_worker('app.conf.worker_prefetch_multiplier = 1\nslow.delay(), slow.delay(), bill.delay("good")')
    worker.wait_for(lambda: tasks.counts()["dead"] + tasks.counts()["succeeded"] == 3)
    assert [message["status"] for message in tasks.all()] == ["dead", "dead", "succeeded"]


def test_an_expected_exception_is_a_dead_letter_by_default(celery_worker, tasks):
    worker = celery_worker('app.task(charge, name="expected", throws=(TimeoutError,)).delay("bad")\nbill.delay("good")')
    hooks.expect(worker, tasks, SHOP_CAUSE, succeeded=1)


def test_late_installation_expected_exceptions_and_identity(celery_worker, tasks):
    late = guides.replaced(SAMPLE, "nixie.hooks.celery(app)",
                           "celery.signals.celeryd_init.connect(lambda **_: nixie.hooks.celery(app, ack_throws=True), weak=False)")
    worker = celery_worker("""
for name, options in {"plain": {}, "expected": {"throws": (TimeoutError,)}, "early": {"acks_late": False}}.items():
    app.task(charge, name=name, **options).delay("bad")
bill.delay("good")""", app="import celery.signals\n" + late, NIXIE_WORKER_VERSION="7")
    hooks.expect(worker, tasks, SHOP_CAUSE, succeeded=3)
    assert tasks.letters()[0]["headers"]["task"] == "plain"
    [(name, version)] = identities(tasks)
    assert name.endswith(f":{worker.process.pid}") and version == "7"


CHORD = """
@app.task
def price(*_):
    charge("good" if os.path.exists("fixed") else "bad")
    return 10

@app.task
def invoice(prices):
    note(f"invoice:{sum(prices)}")

@app.task
def on_error(request, error, traceback):
    note("error")

celery.chord([price.s(), price.s() | price.s(), slow.s()])(invoice.s().on_error(on_error.s()))
"""
DJANGO = """
import django, django.conf, django.core.management, django.db
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db", "OPTIONS": {"transaction_mode": "IMMEDIATE", "timeout": 60}}
django.conf.settings.configure(INSTALLED_APPS=["django_celery_results"], DATABASES={"default": database},
                               MIGRATION_MODULES={"django_celery_results": None})
django.setup()
django.core.management.call_command("migrate", run_syncdb=True, verbosity=0)
app.conf.result_backend = "django-db"
celery.signals.worker_init.connect(lambda **_: django.db.connections.close_all(), weak=False)
"""


@pytest.fixture
def hook_options():
    return ""


@pytest.fixture
def chord(backend, hook_options, celery_worker, tasks, tmp_path_factory):
    """A worker with a chord of which two members are dead, and the third is running."""
    folder = tmp_path_factory.mktemp("b")
    with contextlib.ExitStack() as stack:
        if backend == "redis":
            stack.enter_context(sdk.running([sdk.need("redis-server"), "--port", "0", "--unixsocket", "s", "--save", ""], folder, {}))
            eventually((folder / "s").exists)
        url = {"redis": f"redis+socket://{folder}/s", "file": f"file://{folder}", "cache": "cache+memory://"}.get(backend)
        worker = celery_worker((f"app.conf.result_backend = {url!r}" if url else DJANGO) + CHORD, packages("libraries/python/tasks"),
                               pool="threads" if backend == "cache" else "prefork",
                               app=guides.replaced(SAMPLE, "hooks.celery(app)", f"hooks.celery(app, {hook_options})"))
        worker.wait_for(lambda: worker.notes() and len(tasks.letters()) == 2)
        yield worker


def replay_in_turn(worker, tasks):
    for letter in tasks.letters():
        tasks.replay(letter)
        worker.wait_for(lambda letter=letter: tasks.read(letter)["status"] in ("succeeded", "dead"))
    worker.wait_for(lambda: not any(m["headers"]["task"].endswith("price") and m["status"] in ("pending", "processing") for m in tasks.all()))


@pytest.mark.parametrize("is_fixed", [True, False])
@pytest.mark.parametrize("backend", ["redis", "django", "file", "cache"])
def test_a_redriven_member_ends_its_open_chord(chord, tasks, is_fixed):
    if is_fixed:
        chord.signal("fixed")
    replay_in_turn(chord, tasks)
    assert chord.notes() == ["start"]
    chord.signal("finish")
    chord.wait_for(lambda: len(chord.notes()) > 1)
    assert chord.notes() == ["start", "invoice:21" if is_fixed else "error"]


@pytest.mark.parametrize("backend, hook_options, callbacks", [("redis", "", []), ("redis", "reopen_chords=True", ["invoice:21"])])
def test_redriven_members_complete_a_failed_chord_on_request(chord, tasks, callbacks):
    chord.signal("finish")
    chord.wait_for(lambda: tasks.counts()["succeeded"] == 1)
    chord.signal("fixed")
    replay_in_turn(chord, tasks)
    chord.wait_for(lambda: all(m["status"] == "succeeded" for m in tasks.all()))
    assert chord.notes() == ["start", "error", *callbacks]


def test_dramatiq(program, broker):
    main = 'bill.send("bad")\nbill.send("good")\ndramatiq.Worker(broker).start()\nimport signal\nsignal.pause()\n'
    worker = program(PATIENT + samples("hooks.md#dramatiq")[0] + main, broker, packages("libraries/python/tasks"), AMQP_URL=broker.amqp_url,
                     NIXIE_WORKER_VERSION="7")
    queue = broker.client.queue("default")
    hooks.expect(worker, queue, SHOP_CAUSE, succeeded=3)
    assert [version for _, version in identities(queue)] == ["7"]


DRAMATIQ_ACTORS = """
import signal, time
from dramatiq import middleware, results
from dramatiq.results.backends import StubBackend

def send(name, message_options={}, **options):
    actor = dramatiq.actor(charge, actor_name=name, **options)
    actor.send_with_options(args=("bad",), **{"min_backoff": 1, **message_options})

def replace_retries(*replacements):
    broker.middleware = [each for each in broker.middleware if not isinstance(each, middleware.Retries)] + list(replacements)

dramatiq.actor(lambda *_: None, actor_name="refund")
"""
DRAMATIQ_OPTIONS = """
class Tenants(dramatiq.Middleware):
    actor_options = {"tenant"}

    def before_process_message(self, broker, message):
        if message.actor_name == "failed_early":
            message.fail()
            raise ValueError

from dramatiq.middleware.asyncio import AsyncIO
for each in Tenants(), middleware.CurrentMessage(), AsyncIO(), results.Results(backend=StubBackend()):
    broker.add_middleware(each)
send("once", max_retries=0)
send("once_by_message", {"max_retries": 0}, max_retries=1)
send("throws", throws=Exception)
send("exhausted", max_retries=1, on_retry_exhausted="refund")
send("callback", {"on_failure": "refund"}, max_retries=1)
send("predicate", retry_when=lambda *_: False)
send("stored", max_retries=1, store_results=True)
send("unknown_option", max_retries=1, tenant=0)
send("too_old", {"retries": 2}, max_retries=1, max_age=1)
send("failed_early", {"min_backoff": 3600_000}, max_retries=1)
send("ordinary", max_retries=1, max_backoff=10, time_limit=60_000, max_age=600_000, throws=KeyError, on_success="refund", priority=1)
piped = dramatiq.actor(charge, actor_name="piped", max_retries=1, min_backoff=1)
(piped.message("bad") | bill.message()).run()
broker.enqueue(bill.message().copy(actor_name="unknown_actor"))
time.sleep(0.01)
"""


def run_actors(program, broker, code, count):
    """Returns the worker, and the actors of the messages that are dead and of those that Nixie will retry."""
    queue = broker.client.queue("default")
    queue.put(protect=True, backoff={"kind": "fixed", "base_seconds": 3600})
    source = PATIENT + samples("hooks.md#dramatiq")[0] + DRAMATIQ_ACTORS + code + "\ndramatiq.Worker(broker).start()\nsignal.pause()\n"
    worker = program(source, broker, packages("libraries/python/tasks"), AMQP_URL=broker.amqp_url)
    worker.until(lambda: len(queue.letters()) + queue.info().get("retrying", 0) == count, queue.info)
    retried = [message for message in queue.all(status="pending") if message["last_error"]]
    return worker, *({json.loads(message["payload"])["actor_name"] for message in messages} for messages in (queue.letters(), retried))


@pytest.mark.parametrize("setup", ["", "nixie._reporter.Sender.send = lambda *_: None"], ids=["reported", "unreported"])
def test_only_ordinary_failures_of_dramatiq_are_retried(program, broker, setup):
    worker, _, retried = run_actors(program, broker, setup + DRAMATIQ_OPTIONS, 13)
    assert retried == {"ordinary", "piped", "unknown_actor"} and "retry_rejected" not in worker.output.read_text()


@pytest.mark.parametrize("code, reason", [
    ("replace_retries()", "the missing Retries middleware"),
    ("replace_retries(middleware.Retries(max_retries=0))", "max_retries=0"),
    ("replace_retries(middleware.Retries(retry_when=lambda *_: False))", "the option retry_when"),
    ("replace_retries(type('Own', (middleware.Retries,), {'after_process_message': lambda _, b, message, **k: message.fail()})())",
     "the middleware __main__.Own"),
    ("broker.add_middleware(type('Own', (dramatiq.Middleware,), {'after_nack': lambda *_: None})())", "the middleware __main__.Own"),
    ("broker.add_middleware(results.Results(backend=StubBackend(), store_results=True))", "the option store_results")])
def test_a_dramatiq_worker_says_that_every_failure_is_final(program, broker, code, reason):
    """Without Retries, Dramatiq acknowledges a failed message unless something marks it."""
    worker, dead, _ = run_actors(program, broker, code + """
class Fail(dramatiq.Middleware):
    def before_process_message(self, broker, message):
        message.fail()
        raise ValueError

if not any(isinstance(each, middleware.Retries) for each in broker.middleware):
    broker.add_middleware(Fail())
del broker.actors["bill"]
send("ordinary", {"retries": 20})""", 1)
    [line] = [line for line in worker.output.read_text().splitlines() if "retry_rejected" in line]
    assert dead == {"ordinary"} and f"{reason} (all tasks)" in line


def test_a_redriven_dramatiq_message_gets_all_its_retries(program, broker):
    main = 'bill.send("bad")\ndramatiq.Worker(broker).start()\nimport signal\nsignal.pause()\n'
    worker = program(PATIENT + samples("hooks.md#dramatiq")[0] + main, broker, packages("libraries/python/tasks"), AMQP_URL=broker.amqp_url)
    queue = broker.client.queue("default")
    hooks.expect(worker, queue, SHOP_CAUSE, succeeded=2)
    path = f"/redrives/{broker.client.post('/redrives', {'queue': 'default', 'all': True}).json['id']}"
    worker.until(lambda: broker.client.get(path).json["state"] == "done", queue.counts)
    job = broker.client.get(path).json
    assert (job["succeeded"], job["died_again"], queue.counts()["succeeded"]) == (0, 1, 4)


@pytest.mark.parametrize("bodies, has_body, classes", [([b"a", b"b", b"b", b""], True, ["Ea", "Eb", "Eb", "E"]), ([b"a"], False, ["Ea"]),
                                                       ([b"a", b"b"], False, ["Ea", None])])
def test_pika_without_a_message_id(nixie, broker, bodies, has_body, classes):
    """The messages are in flight together, and fail in reverse order."""
    reporter, queue = nixie.Reporter(nixie.Client(broker.url), timeout=120, version="7"), broker.client.queue("orders")
    parameters = pika.URLParameters(broker.amqp_url)
    parameters.client_properties = nixie.hooks.amqp_properties(reporter=reporter)
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.queue_declare("orders", durable=True)
        for body in bodies:
            channel.basic_publish("", "orders", body)
        for method, properties, body in reversed([channel.basic_get("orders") for _ in bodies]):
            error = type("E" + body.decode(), (Exception,), {})
            with pytest.raises(error), nixie.hooks.pika("orders", properties, body if has_body else None, reporter=reporter):
                raise error
            channel.basic_reject(method.delivery_tag, requeue=False)
            channel.basic_qos()
    assert [letter.get("error_class") for letter in queue.all()] == classes, causes(queue)
    assert [version for _, version in identities(queue)] == ["7"]
