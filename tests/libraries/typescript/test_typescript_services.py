"""The library inside a service: Express, signals, bursts of requests, duplicates, cancellation and wrong arguments."""
import signal

import pytest

from lib.http_proxy import reserved_port

MOCK = """
    import { once } from 'node:events';
    import { createServer } from 'node:http';
    import { json } from 'node:stream/consumers';
    async function serve(respond) {
        const mock = createServer(async (request, response) => response.end(JSON.stringify(await respond(await json(request)))));
        await once(mock.listen(0, '127.0.0.1'), 'listening');
        return [mock, `127.0.0.1:${mock.address().port}`];
    }
"""


def test_express(orders, node):
    q = orders()
    with reserved_port() as port:
        service = node("service.js", NIXIE_SERVER=q.url, PORT=str(port))
        q.enqueue('{"order": 1}')
        service.wait_for(lambda: service.lines("handled"))
        node(URL=f"http://127.0.0.1:{port}/orders/2", code="""
            const post = async () => (await fetch(process.env.URL, { method: 'POST' })).json();
            assert.deepEqual([(await post()).duplicate, (await post()).duplicate], [false, true]);
        """).finish()
    service.wait_for(lambda: q.counts()["succeeded"] == 2)
    service.process.terminate()
    assert service.finish() == ["handled 1", "handled 2"]


@pytest.mark.parametrize("listener, code", [("", -signal.SIGTERM), ("process.once('SIGTERM', () => setTimeout(process.exit, 7000, 7));", 7)])
def test_sigterm_ends_a_web_server(orders, node, listener, code):
    q = orders()
    m = q.enqueue()
    node(NIXIE_SERVER=q.url, code=MOCK + listener + """
        await serve(() => ({}));
        for (const queue of ['orders', 'other']) nixie.work(queue, () => process.kill(process.pid));
    """).finish(code)
    assert q.read(m)["status"] == "succeeded"


def test_the_shutdown_ends_if_an_outcome_overtakes_an_extension(node):
    node(code=MOCK + """
        const stop = new AbortController();
        const message = { id: 1, payload: '', updated_at: '2026-01-01 00:00:00', lease_expires_at: '2026-01-01 10:00:00' };
        const [mock, server] = await serve(async ({ items }) => {
            if (items?.[0].action === 'extend') {
                mock.emit('extending');
                await once(mock, 'cancelled');
            }
            return { messages: [message], results: [{}] };
        });
        mock.httpAllowHalfOpen = true;
        mock.on('connection', (socket) => socket.on('end', () => mock.emit('cancelled')));
        await nixie.work('orders', () => (stop.abort(), once(mock, 'extending')), { server, signal: stop.signal });
        mock.close();
    """).finish()


def test_a_burst_shares_a_bounded_pool(node):
    node(code=MOCK + """
        const [mock, server] = await serve(({ payload }) => ({ id: Number(payload) }));
        let connections = 0;
        mock.keepAliveTimeout = 0;
        mock.on('connection', () => connections++);
        const client = new nixie.Client({ server, retrySeconds: 0, timeoutSeconds: 60 });
        const ids = [...Array(1000).keys()];
        assert.deepEqual(await Promise.all(ids.map((id) => client.enqueue('orders', String(id)))), ids);
        assert.ok(connections <= 128, `${connections} connections`);
        mock.close();
    """).finish()


def test_waiting_requests_fail_with_the_first_ones(node, hanging):
    node(NIXIE_SERVER=hanging, code="""
        const client = new nixie.Client({ retrySeconds: 0, timeoutSeconds: 0.2 });
        const errors = await Promise.all(Array.from({ length: 500 }, () => client.enqueue('orders', 'x').catch((error) => error)));
        assert.equal(new Set(errors).size, 128);
    """).finish()


def test_duplicates_and_cancellation(orders, node):
    q = orders()
    q.enqueue(idempotency_key="7")
    q.claim()
    node(NIXIE_SERVER=q.url, code="""
        const client = new nixie.Client();
        const items = ['new', 7, undefined, 'new'].map((idempotencyKey) => ({ payload: 'x', idempotencyKey, key: 5, delaySeconds: 0.5 }));
        const results = await client.enqueueBatchWithResults('orders', items);
        assert.deepEqual(results.map(({ duplicate }) => duplicate), [false, true, false, true]);
        const cancel = ({ id }) => client.cancel('orders', id);
        assert.deepEqual(await Promise.all([results[0], results[1], results[3], { id: 999 }].map(cancel)), [true, false, true, false]);
    """).finish()
    assert [(m["status"], m.get("key")) for m in q.all()] == [("processing", None), ("pending", "5")]


def test_wrong_arguments(node, refusing):
    node(NIXIE_SERVER=refusing, code="""
        const work = (options) => nixie.work('orders', () => {}, options);
        await assert.rejects(work({ permanent: SyntaxError }), /list of classes/);
        await assert.rejects(work({ signal: new AbortController() }), /AbortSignal/);
        const client = new nixie.Client();
        await assert.rejects(client.enqueue('orders'), /payload of type undefined/);
        await assert.rejects(client.enqueueBatch('orders', { payload: 'x' }), /array/);
        await assert.rejects(client.enqueueBatch('orders', ['x']), /batch item/);
        await assert.rejects(client.cancel('orders', { id: 1 }), /integer/);
    """).finish()


def test_doubtful_arguments_cause_one_warning_each(orders, node):
    lines = node(NIXIE_SERVER=orders().url, code="""
        await nixie.work('orders', () => {}, { concurency: 8, signal: AbortSignal.abort() });
        for (const payload of 'ab') await new nixie.Client({ concurrency: 8, database: 'shop' }).enqueue('orders', payload);
        await assert.rejects(new nixie.Client().enqueue(undefined, 'x'), /queue name must be a string/);
        await assert.rejects(new nixie.Client().enqueue('orders', 'x', 60), /options must be an object/);
    """).finish()
    assert [line.partition("NixieWarning: ")[2] for line in lines if "NixieWarning: " in line] == [
        'ignoring the unknown option "concurency"', 'ignoring the unknown option "database"']


def test_a_handler_without_a_server(node):
    node("greeting.js").finish()
