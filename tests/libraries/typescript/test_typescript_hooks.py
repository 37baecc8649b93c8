"""The samples of docs/workers/hooks.md for sqs-consumer, amqplib and Lambda, with the real frameworks."""
import json

import pika
import pytest

from lib import guides
from lib.access import SERVER_TOKEN, grant
from lib.sqs import Raw

PAYMENT_TIMEOUT = ("PaymentTimeout: no answer for order 100", "charge (orders.js)")
AWS = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "eu-west-1", "AWS_EC2_METADATA_DISABLED": "true"}


def causes(q):
    return [(group["title"], group.get("culprit"), group["count"]) for group in q.client.groups() if group["count"]]


def sqs_queue(q, *orders):
    """Creates the queue with a DLQ and one attempt, and sends the orders. Returns the SQS client and the queue's URL."""
    sqs = Raw(q.server, "json")
    sqs("CreateQueue", QueueName="orders-dlq")
    redrive = json.dumps({"deadLetterTargetArn": "arn:aws:sqs:eu-west-1:000000000000:orders-dlq", "maxReceiveCount": 1})
    url = sqs("CreateQueue", QueueName="orders", Attributes={"RedrivePolicy": redrive, "VisibilityTimeout": "3600"})["QueueUrl"]
    for order in orders:
        sqs("SendMessage", QueueUrl=url, MessageBody=json.dumps({"order": order}))
    return sqs, url


def expire_deliveries(q):
    for m in q.all(status="processing"):
        q.extend(m["id"], lease_seconds=1, expect=(200, 404, 409))


@pytest.mark.parametrize("program", ["sqs.js", "sqs-batch.js"])
def test_sqs_consumer(orders, node, program):
    q = orders()
    _, url = sqs_queue(q, 100, 1)
    w = node(program, QUEUE_URL=url, AWS_ENDPOINT_URL=q.url, NIXIE_SERVER=q.url, NIXIE_WORKER_VERSION="7", **AWS)
    w.wait_for(lambda: q.info()["conservation"]["succeeded_total"] == 1)
    expire_deliveries(q)
    w.wait_for(lambda: causes(q) == [(*PAYMENT_TIMEOUT, 1)])
    [letter] = q.client.letters()
    assert (letter["payload"], letter["death"]["worker_version"]) == ('{"order": 100}', "7")


def test_an_error_of_a_whole_batch_is_reported_for_each_message(orders, node):
    q = orders()
    _, url = sqs_queue(q, 1, 2, 3)
    w = node("sqs-batch.js", QUEUE_URL=url, AWS_ENDPOINT_URL=q.url, NIXIE_SERVER=q.url, DATABASE_DOWN="1", **AWS)
    w.wait_for(lambda: "handler failure: the database is down" in w.output.read_text())
    expire_deliveries(q)
    w.wait_for(lambda: causes(q) == [("RangeError: the database is down", "connect (orders.js)", 3)])


def test_amqplib(orders, node, project):
    """A report about a reused ID must precede the rejection, however busy the machine is."""
    patient = guides.replaced((project / "amqp.js").read_text(), "message, error)", "message, error, new nixie.Reporter({ waitSeconds: 120 }))")
    q = orders("--amqp-user", "shop:secret", token=SERVER_TOKEN, amqp="127.0.0.1:0")
    url = f"amqp://shop:secret@127.0.0.1:{q.server.amqp_port}"
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.queue_declare("orders-dlq", durable=True)
        channel.queue_declare("orders", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "orders-dlq"})
        for message_id in "reused", "reused", "1", None:
            channel.basic_publish("", "orders", '{"order": 100}', pika.BasicProperties(message_id=message_id))
        channel.basic_publish("", "orders", '{"order": 1}')
    w = node(code=patient, AMQP_URL=url, NIXIE_SERVER=q.url, NIXIE_TOKEN=grant(q.client, "report").token)
    w.wait_for(lambda: causes(q) == [(*PAYMENT_TIMEOUT, 4)] and w.lines("handled 1"))


def test_a_late_report_falls_back_to_the_id_and_has_a_timestamp(node):
    """Only Retry-After makes the last request late."""
    node(code="""
        import { once } from 'node:events';
        import { createServer } from 'node:http';
        import { json } from 'node:stream/consumers';
        const bodies = [];
        const server = createServer(async (request, response) => {
          const count = bodies.push(await json(request));
          response.writeHead([202, 409, 503, 202][count - 1], { 'retry-after': 2, connection: 'close' });
          response.end(count === 2 ? '{"type":"about:blank","title":"stale lease","status":409,"detail":""}' : '');
        }).unref();
        await once(server.listen(0, '127.0.0.1'), 'listening');
        const reporter = new nixie.Reporter({ server: `127.0.0.1:${server.address().port}`, token: 'a-token\\n', waitSeconds: 50 });
        await reporter.report('orders', 'prompt', new Error());
        await nixie.reportAmqp('orders', { properties: { headers: { 'x-nixie-id': 7, 'x-nixie-lease': '7-1' } } }, new Error(), reporter);
        assert.deepEqual(bodies.map((body) => body.receipt ?? body.message_id), ['prompt', '7-1', '7', '7']);
        assert.deepEqual([bodies[0], bodies[3]].map((body) => 'timestamp_ms' in body), [false, true]);
    """).finish()


def test_lambda(orders, node):
    q = orders()
    sqs, url = sqs_queue(q, 100, 1)
    messages = sqs("ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10)["Messages"]
    records = [{"messageId": m["MessageId"], "body": m["Body"], "eventSourceARN": "arn:aws:sqs:eu-west-1:000000000000:orders"}
               for m in messages]
    w = node(NIXIE_SERVER=q.url, EVENT=json.dumps({"Records": records}), code="""
        import { handler } from './lambda.js';
        console.log('result', JSON.stringify(await handler(JSON.parse(process.env.EVENT), {})));
        setInterval(() => {}, 1000);
    """)
    w.wait_for(lambda: w.lines("result"))
    assert json.loads(w.lines("result")[0].split()[1]) == {"batchItemFailures": [{"itemIdentifier": records[0]["messageId"]}]}
    sqs("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=messages[0]["ReceiptHandle"], VisibilityTimeout=0)
    w.wait_for(lambda: causes(q) == [(*PAYMENT_TIMEOUT, 1)])


def test_lambda_without_partial_responses_throws_after_its_reports(node):
    node(code="""
        for (const options of [undefined, {}, { partial: 'false' }, new nixie.Reporter()]) {
          assert.throws(() => nixie.lambdaBatch(() => {}, options), /ReportBatchItemFailures/);
        }
        const reported = [];
        const reporter = { report: async (queue, id) => reported.push(id) };
        const handler = nixie.lambdaBatch(({ body }) => JSON.parse(body), { partial: false, reporter });
        const Records = ['1', '{', '['].map((body) => ({ messageId: body, body, eventSourceARN: 'arn:orders' }));
        assert.deepEqual(await handler({ Records: Records.slice(0, 1) }), { batchItemFailures: [] });
        await assert.rejects(handler({ Records }), SyntaxError);
        assert.deepEqual(reported, ['{', '[']);
        await assert.rejects(nixie.lambdaBatch(() => (function* () {})(), { partial: false, reporter })({ Records }), /generator/);
    """).finish()


def test_a_report_is_retried_after_an_outage(orders, node):
    q = orders()
    q.put(max_retries=1)
    m = q.enqueue("x")
    q.claim(lease_seconds=3600)
    q.client.close()
    q.server.kill()
    w = node(NIXIE_SERVER=q.url, ID=str(m["id"]), code="""
        import { handle } from './orders.js';
        const reporter = new nixie.Reporter({ waitSeconds: 0.05, retrySeconds: 1000 });
        await handle('{"order": 100}').catch((error) => reporter.report('orders', process.env.ID, error));
        console.log('returned');
        setInterval(() => {}, 1000);
    """)
    w.wait_for(lambda: w.lines("returned"))
    q.server.start()
    expire_deliveries(q)
    w.wait_for(lambda: causes(q) == [(*PAYMENT_TIMEOUT, 1)])


def test_hooks_change_no_outcome_when_nixie_fails(orders, node, hanging, refusing):
    """With these timeouts, the program would not end if a hook waited for its request, or if that kept the process alive."""
    q = orders(token=SERVER_TOKEN)
    node(HANGING=hanging, REFUSING=refusing, UNAUTHORIZED=q.url, code="""
        const { HANGING, REFUSING, UNAUTHORIZED } = process.env;
        const error = new Error('boom');
        const fail = () => { throw error; };
        const isOriginal = (thrown) => thrown === error;
        const settings = [{ server: HANGING }, { server: REFUSING }, { server: UNAUTHORIZED }, { server: 'not an address' },
          { server: REFUSING, tokenFile: 'missing' }];
        for (const setting of settings) {
          const reporter = new nixie.Reporter({ ...setting, waitSeconds: 0.05, timeoutSeconds: 1000, retrySeconds: 1000, warn: fail });
          await assert.rejects(nixie.sqsHandler('orders', fail, reporter)({ MessageId: 'a' }), isOriginal);
          await assert.rejects(nixie.sqsBatchHandler('orders', fail, reporter)([{ MessageId: 'a' }, {}]), isOriginal);
          assert.equal(await nixie.sqsHandler('orders', () => 7, reporter)({}), 7);
          await nixie.reportAmqp('orders', null, error, reporter);
          const Records = ['a', 'b', 'c'].map((messageId) => ({ messageId, eventSourceARN: 'arn:aws:sqs:eu-west-1:0:orders.fifo' }));
          const result = await nixie.lambdaBatch(({ messageId }) => messageId === 'b' && fail(), { partial: true, reporter })({ Records });
          assert.deepEqual(result, { batchItemFailures: [{ itemIdentifier: 'b' }, { itemIdentifier: 'c' }] });
        }

        const warnings = [];
        const reporter = new nixie.Reporter({ server: HANGING, timeoutSeconds: 1000, warn: (warning) => warnings.push(warning) });
        await reporter.report('orders', 'first', error);
        let hasWaited = false;
        setImmediate(() => { hasWaited = true; });
        for (let i = 1; i < 300; i++) await reporter.report('orders', i, error);
        assert.equal(hasWaited, false);
        assert.deepEqual(warnings, ['nixie: an error was not reported: too many reports are waiting for the server']);
    """).finish()
