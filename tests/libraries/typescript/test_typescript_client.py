"""The producer, and the connection settings that it shares with workers and hooks."""
import contextlib
import http.server
import json
import threading
import urllib.parse
import urllib.request

from lib.faulty_proxy import FaultyProxy


@contextlib.contextmanager
def lossy_proxy(url):
    """Forwards each request. Of three in a row, the first gets no response and the second an error page."""
    requests = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            requests.append(self.rfile.read(int(self.headers["Content-Length"])))
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url + self.path, requests[-1]) as response:
                body = response.read()
            if len(requests) % 3 == 2:
                self.send_error(502)
            elif len(requests) % 3 == 0:
                self.send_response(200)
                self.end_headers()
                self.wfile.write(body)

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.02,), daemon=True).start()
        yield f"127.0.0.1:{proxy.server_port}", requests
        proxy.shutdown()


def test_the_guides_producer_creates_no_duplicates_when_responses_are_lost(orders, node):
    q = orders()
    with lossy_proxy(q.url) as (address, requests):
        [ids] = node("producer.js", NIXIE_SERVER=address).finish()
    assert len(requests) == 6
    stored = [(m["id"], json.loads(m["payload"])["order"], m.get("key"), m.get("priority")) for m in q.all()]
    first, second, third = map(int, ids.split())
    assert stored == [(first, 1, "customer-7", None), (second, 2, None, None), (third, 3, None, 5)]


def test_payloads_names_and_refusals(orders, node, refusing):
    q = orders()
    node(NIXIE_SERVER=q.url, REFUSING=refusing, code="""
        const client = new nixie.Client({ retrySeconds: 1000 });
        await client.enqueue('orders', new Uint8Array([1, 0, 255, 2]).subarray(1, 3), { delaySeconds: 60, ttlSeconds: 90, maxRetries: 7 });
        for (const queue of ['//shop/für alle?', '..', '-']) await client.enqueue(queue, queue);
        const repeat = () => client.enqueue('once', 'x', { idempotencyKey: 'k' });
        assert.equal(await repeat(), await repeat());
        assert.deepEqual(await client.enqueueBatch('orders', []), []);
        await assert.rejects(client.enqueue('orders', 'x', { priority: 10 }), { name: 'NixieError', status: 422, message: /priority/ });
        await assert.rejects(client.enqueue('orders', 'x', { delay: 10 }), /unknown option "delay"/);
        for (const payload of [Promise.resolve(1), new Blob(['a']), new Map()]) await assert.rejects(client.enqueue('orders', payload), /JSON/);
        await assert.rejects(client.enqueue('orders', { order: { items: new Set([1]) } }), /"items" of type Set/);
        for (const headers of [new Map([['a', 'b']]), new Headers({ a: 'b' })]) {
            await assert.rejects(client.enqueue('orders', 'x', { headers }), /"headers" of type/);
        }
        await assert.rejects(client.enqueue('orders', 'x', { delaySeconds: NaN }), /delaySeconds must be a finite number/);
        await client.enqueue('json', new URL('https://shop.example'));
        await assert.rejects(nixie.work('orders', async function* () {}), /generator/);
        assert.throws(() => nixie.lambdaBatch(function* () {}), /generator/);
        await assert.rejects(client.enqueue('orders', 'x'.repeat(2 ** 21)), { status: 413 });
        await assert.rejects(client.enqueue('orders', 'x'.repeat(2 ** 25)), { status: 413 });
        await assert.rejects(client.enqueueBatch('orders', Array(1001).fill({ payload: 'x' })), { status: 422 });
        const absent = new nixie.Client({ server: process.env.REFUSING, retrySeconds: 0.2 });
        await assert.rejects(absent.enqueue('orders', 'x'), { name: 'NixieError', status: undefined, message: /ECONNREFUSED/ });
        assert.throws(() => new nixie.Client({ server: 'amqp://localhost' }), /not the HTTP address/);
        await assert.rejects(nixie.work('orders', () => {}, { concurrency: 0 }), /concurrency/);
        await assert.rejects(nixie.work('orders', () => {}, { leaseSeconds: 0.5 }), /lease_seconds/);
    """).finish()
    [m] = q.all()
    assert (q.payload(m), m["max_retries"]) == (b"\0\xff", 7) and m["available_at"] < m["expires_at"]
    for name in ("//shop/für alle?", "..", "-"):
        path = "/queues/-/messages?path_name=" + urllib.parse.quote(name, safe="")
        assert [m["payload"] for m in q.client.get(path).json["messages"]] == [name]


def test_waits_for_outcomes_do_not_delay_other_requests(orders, node):
    """There are more waits than the limit of requests in flight. The proxy never answers them."""
    def hold_waits(exchange):
        exchange.hang() if exchange.command == "GET" else exchange.relay()

    q = orders()
    with FaultyProxy(q.server.port) as proxy:
        proxy.intercept = hold_waits
        node(NIXIE_SERVER=proxy.address, code="""
            const client = new nixie.Client({ timeoutSeconds: 3600 });
            for (let i = 0; i < 130; i++) void client.outcome('orders', 'a', { waitSeconds: Infinity });
            await client.enqueue('orders', 'x', { uid: 'a' });
            process.exit();
        """).finish()
    assert len(q.all()) == 1


def test_mistakes_with_uids_are_refused(node, refusing):
    node(NIXIE_SERVER=refusing, code="""
        const client = new nixie.Client();
        await assert.rejects(client.enqueue('orders', 'x', { uid: 17 }), /must be a string/);
        await assert.rejects(client.enqueue('orders', 'x', { uid: 'a', headers: 'b' }), /headers must be an object/);
        await assert.rejects(client.cancelByUid('orders', undefined), /must be a string/);
        await assert.rejects(client.outcome('orders', 'a', 30), /options must be an object/);
        await assert.rejects(client.outcome('orders', 'a', { wait: 30 }), /unknown option "wait"/);
        await assert.rejects(client.outcome('orders', 'a', { waitSeconds: '30' }), /must be a number/);
    """).finish()
