// The search box, and the filters that the console offers.
import assert from 'node:assert/strict';
import { gzipSync } from 'node:zlib';
import { Api } from '../browser.mjs';

const base64 = (data) => Buffer.from(data).toString('base64');
const celery = (body) => base64(JSON.stringify({ body: base64(body), headers: { task: 'bill' }, properties: { body_encoding: 'base64' } }));

/** The token does not cover the queue `private`. */
async function signInAsReader(ui, api) {
  const queues = ['audit', 'dlq', 'invoices', 'mail*', 'orders'];
  const { token } = await api.post('/tokens', { name: 'support', roles: ['read'], queues });
  await api.enqueue('private', 1, { payload: 'order 2' });
  await ui.open('');
  await ui.signIn(token);
  await ui.sees(/Sign out/, 'body');
  return new Api(api.url, token);
}

export async function didTheOrderGoThrough(ui, api) {
  await signInAsReader(ui, api);
  const payload = '{"order":2,"customer":"M\\u00fcller","size":"5\\" (tall)","path":"C:\\\\dir"}';
  await api.enqueue('orders', 22, { payload });
  await api.work('orders', 22);
  await api.put('/queues/dlq');
  await api.put('/queues/invoices', { dead_target: { queue: 'dlq' } });
  await api.deadLetters('invoices', 1, { payload });
  await api.enqueue('dlq', 1, { payload: 'plain text' });
  await api.enqueue('mails', 1, { payload });
  const { id } = await api.deadLetters('audit', 1, { payload });
  await api.post(`/queues/audit/messages/${id}/discard`, { why: 'test' });

  await ui.open('search?q=2');
  await ui.sees(/Since 24 invoices Dead [^{]*{[^{]*} (just now|.* ago)$/, '[aria-label="Dead letters"]');
  await ui.sees(/Since 26 mails Pending {[^{]*} (just now|.* ago)$/, '[aria-label="Waiting and in progress"]');
  await ui.sees(/First 20 matches.*audit Discarded.*orders Succeeded/);
  await ui.follow('Show more');
  await ui.sees(/( orders Succeeded.*?){22}/, '[aria-label="Succeeded and discarded"]');

  for (const input of ['MÜLLER', '5"', '“5" (tall)”', "'5\" (tall)'", '"C:\\dir"', 'tall) müller\u00a0order', '-(a7 OR b8) -c9 tall']) {
    await ui.open(`search?q=${encodeURIComponent(input)}`);
    await ui.sees(/orders Succeeded/);
  }
  await ui.open('search?q=25');
  await ui.sees(/No message matches text:25\..*in 5 queues.*retention.*disk is full.*Message with this ID/);
  await ui.open('search?q=payload.order:3');
  await ui.sees(/No message matches.*could not be evaluated for 1 message/);
  await ui.open('search?q=reason:expired');
  await ui.sees(/only dead letters have/);
}

export async function everyCommonValueFindsItsLetter(ui, api) {
  const cases = [
    [
      { payload: '{"items":[{"sku":"A7","0":1},{"sku":"B8"}],"tags":[["x"]],"range":"1..5","big":12345678901234567890,"n":1,"n":2}' },
      ['payload.items.sku', 'payload.items.*.0', 'payload.tags', 'payload.range', 'payload.big', 'payload.n'],
    ],
    [
      { payload: JSON.stringify({ 'a.b': 1, '*': 'a*', 'x[0]': '>2', 'two words': 'a "b"', größe: 'é', '': null, 'q"\\\n': '' }) },
      ['payload."a.b"', 'payload."*"', 'payload."x[0]"', 'payload."two words"', 'payload."größe"', 'payload.""', 'payload."q\\"\\\\\\x0a"'],
    ],
    [{ payload: celery('[[7,{"id":8}],{"user":"ann"},{"chain":null}]') }, ['payload.args.0', 'payload.args.1.id', 'payload.kwargs.user']],
    [
      { payload: JSON.stringify({ inner: '{"ids":[3]}' }), headers: { trace: { hops: [{ host: 'a' }] }, 'x.y': 'z' } },
      ['payload.inner.ids.*', 'header.trace.hops.host', 'header."x.y"'],
    ],
    [{ payload: '[4]' }, ['payload.*']],
    [{ payload: "{'python': 1}" }, []],
    [{ payload_base64: base64(gzipSync('{"card":"4111","shop":"north"}')) }, ['payload.shop']],
  ];
  await api.put('/queues/orders', { mask: ['payload.card'] });
  const reader = await signInAsReader(ui, api);
  for (const [index, [message, fields]] of cases.entries()) {
    const { id, cause } = await api.deadLetters('orders', 1, message, { error_class: `Case${'ABCDEFG'[index]}` });
    await ui.open(`cause/${cause}`);
    const links = await ui.page.locator('a.facet').evaluateAll((elements) => elements.map(({ hash }) => hash));
    const filters = links.map((link) => new URLSearchParams(link.split('?')[1]).get('q'));
    const offered = new Set(filters.map((filter) => /^\S+ ((?:"(?:[^"\\]|\\.)*"|[^:])+)/.exec(filter)[1]));
    assert.deepEqual(
      [...offered].filter((field) => /^(payload|header)/.test(field)),
      fields,
    );
    for (const filter of filters) {
      const { letters } = await reader.get(`/dead?q=${encodeURIComponent(filter)}`);
      assert.deepEqual([filter, letters.map((letter) => letter.id)], [filter, [id]]);
    }
  }
}

export async function wrappedPayloadsAreShownDecoded(ui, api, { token }) {
  await ui.open('');
  await ui.signIn(token);
  await ui.sees(/Sign out/, 'body');
  const { ids } = await api.deadLetters('tasks', 2, (i) => ({ payload: celery(`[[1234567890123456789${i}],{},null]`) }));
  await ui.open('letters');
  await ui.sees(/base64, celery, base64 \[\[12345678901234567891\]/);
  await ui.open(`letter/${ids[0]}?with=${ids[1]}`);
  await ui.sees(/JSON, encoded as base64, in a Celery message, encoded as base64.*12345678901234567890/);
  await ui.sees(/- 12345678901234567890 \+ 12345678901234567891/, '.diff');
  await ui.press('Edit and send');
  const indented = await ui.field('Payload').inputValue();
  assert.match(indented, /^\[\n {2}\[\n {4}12345678901234567890\n/);
  await ui.fill('Payload', indented.replace('{}', '{ "n": 1 }'));
  await ui.confirm('Send the copy');
  await ui.sees(/Pending/, 'h1');
  assert.equal((await api.work('tasks', 1))[0].payload, celery('[[12345678901234567890],{"n":1},null]'));
}

export async function aSearchWithoutAMatchNamesTheMasks(ui, api) {
  await signInAsReader(ui, api);
  await api.put('/queues/orders', { mask: ['payload.email'] });
  await api.enqueue('orders', 1, { payload: '{"email":"ann@example.com"}' });
  await ui.open('search?q=ann@example.com');
  await ui.sees(/in 1 queue\. Succeeded messages.*The mask of orders hides payload\.email\./);
}
