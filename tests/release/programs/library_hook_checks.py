"""The samples that report errors from consumers of other protocols. Each consumer gets a job that fails, and then one that succeeds."""
import base64
import json

import pika

from lib.guides import replaced
from lib.python_hooks import PATIENT, end_visibility, packages, sqs_queue

from .library_guide_checks import GO_MAIN, JAVA_MAIN
from .library_samples import BLOCKS, check
from .library_trial import expect, expect_output

# The two jobs and the reported error, for shop.py and orders.ts.
JOBS = {"python": ["bad", "good"], "ts": ['{"order": 100}', '{"order": 1}']}
ERRORS = {"python": "no answer for order bad", "ts": "checkout failed"}


def send_over_sqs(trial, bodies):
    sqs, url = sqs_queue(trial.server, "orders")
    return sqs, url, [sqs.send_message(QueueUrl=url, MessageBody=body)["MessageId"] for body in bodies]


@check("workers/hooks#boto3.python", "workers/hooks#sqs-consumer.ts", "workers/hooks#sqs-consumer-2.ts")
def sqs_consumer(trial):
    _, url, _ = send_over_sqs(trial, JOBS[trial.language])
    program, queue = trial.start(trial.program(trial.text), QUEUE_URL=url), trial.client.queue("orders")
    end_visibility(program, queue, lambda: queue.counts()["succeeded"] == 1)
    expect(program, queue, dead=ERRORS[trial.language])


def report_dead_letter(trial, command, body, error):
    """Starts a program that reports the message MESSAGE_ID, which has died without an error. Returns the program and that ID."""
    sqs, url, [id] = send_over_sqs(trial, [body])
    [message] = sqs.receive_message(QueueUrl=url)["Messages"]
    sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
    records = [{"messageId": id, "body": body, "eventSource": "aws:sqs", "eventSourceARN": "arn:aws:sqs:us-east-1:000000000000:orders"}]
    program = trial.start(command, MESSAGE_ID=id, EVENT=json.dumps({"Records": records}))
    expect(program, trial.client.queue("orders"), succeeded=0, dead=error)
    return program, id


@check("workers/hooks#aws-lambda.python", "workers/hooks#aws-lambda.ts")
def aws_lambda(trial):
    """A few lines stand in for Lambda's runtime. They keep the process alive, since a report may continue in the background."""
    runtime = {"python": 'import json, os, signal\nprint(json.dumps(handler(json.loads(os.environ["EVENT"]), None), separators=",:"), '
                         "flush=True)\nsignal.pause()",
               "ts": "console.log(JSON.stringify(await handler(JSON.parse(process.env.EVENT!), {} as never, () => {})));\n"
                     "setInterval(() => {}, 1000);"}[trial.language]
    program, id = report_dead_letter(trial, trial.program(trial.text + runtime), JOBS[trial.language][0], ERRORS[trial.language])
    expect_output(program, json.dumps({"batchItemFailures": [{"itemIdentifier": id}]}, separators=",:"))


@check("workers/go#report-errors-from-an-existing-consumer.go")
def go_reporter(trial):
    setup = 'var err error\nmessageID, body, handle := os.Getenv("MESSAGE_ID"), "no rate", func(body string) error { panic(body) }\n'
    source = GO_MAIN.replace('"log"', '"log"; "os"; "time"') % (f"{setup}{trial.text}defer time.Sleep(time.Hour)", '"returned ", err')
    program, _ = report_dead_letter(trial, trial.program(source), "x", "no rate")
    expect_output(program, "returned panic: no rate")


@check("workers/java#report-errors-from-an-existing-consumer.java")
def java_reporter(trial):
    source = JAVA_MAIN % ("static void handle(String body) { throw new IllegalStateException(body); }", f"""
        var client = NixieClient.create();
        String messageId = System.getenv("MESSAGE_ID"), body = "no rate";
        try {{ {trial.text} }} finally {{ Thread.sleep(3_600_000); }}""")
    report_dead_letter(trial, trial.program(source), "x", "no rate")


def publish(trial, bodies):
    with pika.BlockingConnection(pika.URLParameters(trial.env["AMQP_URL"])) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for body in bodies:
            channel.basic_publish("", "orders", body)


def start_pika(trial):
    publish(trial, JOBS["python"])
    return trial.start(trial.program(PATIENT + trial.text))


def start_amqplib(trial):
    publish(trial, JOBS["ts"])
    return trial.start(trial.program(trial.text))


def start_nestjs(trial):
    publish(trial, [json.dumps({"pattern": "order_created", "data": job}) for job in JOBS["ts"]])
    return trial.start(trial.program(trial.text, packages="libraries/typescript/nestjs"))


def start_celery(trial):
    main = 'bill.delay("bad")\nbill.delay("good")\napp.worker_main(["worker", "--concurrency=1", "--without-mingle", "--without-gossip"])'
    return trial.start(trial.program(PATIENT + trial.text + main, packages("libraries/python/celery")))


def start_dramatiq(trial):
    main = 'bill.send("bad")\nbill.send("good")\ndramatiq.Worker(broker).start()\nimport signal\nsignal.pause()'
    return trial.start(trial.program(PATIENT + trial.text + main, packages("libraries/python/tasks")))


# The function that starts the consumer, its queue, and its successes. A framework acknowledges each message that it retries as a copy.
AMQP_CONSUMERS = {"workers/hooks#pika.python": (start_pika, "orders", 1), "workers/hooks#amqplib.ts": (start_amqplib, "orders", 1),
                  "workers/hooks#nestjs.ts": (start_nestjs, "orders", 1), "workers/celery#celery.python": (start_celery, "celery", 3),
                  "workers/hooks#dramatiq.python": (start_dramatiq, "default", 3)}


@check(*AMQP_CONSUMERS)
def amqp_consumer(trial):
    start, name, succeeded = AMQP_CONSUMERS[trial.sample]
    queue = trial.queue(name)
    expect(start(trial), queue, succeeded, dead=ERRORS[trial.language])


@check(*AMQP_CONSUMERS, variant="protect")
def protected_amqp_consumer(trial, **policy):
    """The manual promises that `protect` retries the message that such a consumer rejects."""
    start, name, succeeded = AMQP_CONSUMERS[trial.sample]
    queue = trial.queue(name, protect=True, backoff={"kind": "fixed", "base_seconds": 3600}, **policy)
    program = start(trial)
    program.until(lambda: queue.letters() or [m for m in queue.all(status="pending") if m["last_error"]], queue.counts)
    assert not queue.letters()
    expect(program, queue, succeeded)


@check(*(sample for sample in AMQP_CONSUMERS if "celery" not in sample), variant="retry_rejected")
def upgraded_amqp_consumer(trial):
    """The changelog's upgrade step restores those retries."""
    protected_amqp_consumer(trial, retry_rejected=True)


@check("workers/hooks#pubsub-sdk.python")
def pubsub(trial):
    topic, messages = "projects/shop/topics/", [{"data": base64.b64encode(job.encode()).decode()} for job in JOBS["python"]]
    for method, path, body in [
            ("PUT", "topics/orders", {}), ("PUT", "topics/dead", {}), ("PUT", "subscriptions/dead", {"topic": topic + "dead"}),
            ("PUT", "subscriptions/billing", {"topic": topic + "orders", "deadLetterPolicy": {"deadLetterTopic": topic + "dead"}}),
            ("POST", "topics/orders:publish", {"messages": messages})]:
        assert trial.client.raw(method, f"/v1/projects/shop/{path}", json.dumps(body).encode()).status == 200
    program = trial.start(trial.program(trial.text, packages("pubsub/clients/python")))
    expect(program, trial.client.queue("//shop/billing"), dead=ERRORS["python"])


@check("workers/hooks#service-bus-sdk.python", flags=("--servicebus-key", "Root:secret"))
def service_bus(trial):
    queue = trial.queue("orders", *JOBS["python"], max_deliveries=2, backoff={"kind": "fixed", "base_seconds": 0})
    address = (f"Endpoint=sb://127.0.0.1:{trial.server.amqp_port};SharedAccessKeyName=Root;SharedAccessKey=secret;"
               "UseDevelopmentEmulator=true")
    command = trial.program(trial.text, packages("servicebus/clients/python", "-7.15"))
    expect(trial.start(command, SERVICEBUS_CONNECTION_STRING=address), queue, dead=ERRORS["python"])


@check("workers/reporting-errors#celery.python", uses_library=False)
def celery_with_opentelemetry(trial):
    site = packages("libraries/opentelemetry/celery")
    exports = replaced(BLOCKS["workers/reporting-errors#setup-2.sh"], "http://127.0.0.1:8072", trial.url)
    command = trial.program(trial.text + "worker_concurrency = 1\n", site, f"{site}/..", command=f"""export PATH={site}/bin:$PATH
        python -m celery -A tasks call tasks.charge --args '[7]'
        {exports}{BLOCKS["workers/reporting-errors#celery-2.sh"]}""")
    queue = trial.queue("celery")
    expect(trial.start(command, CELERY_CONFIG_MODULE="main"), queue, succeeded=0, dead="no answer for order 7")
