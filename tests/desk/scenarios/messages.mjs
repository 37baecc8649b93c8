// The page of one message.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';

async function replace(ui, label, from, to) {
  await ui.fill(label, (await ui.field(label).inputValue()).replace(from, to));
}

export async function editChangesOnlyWhatWasTouched(ui, api) {
  const payload = '{"price":1.10,\r\n "currency":"???",\n"n":1}\r\n';
  const { id } = await api.post(
    '/queues/orders/messages',
    `{"payload":${JSON.stringify(payload)},"headers":{"user":1234567890123456789,"region":"east"}}`,
  );
  await api.fail('orders', 1);
  await ui.open(`letter/${id}?do=edit`);
  await ui.sees(/user 1234567890123456789/);
  await replace(ui, 'Payload', '???', 'EUR');
  await replace(ui, 'Headers', 'east', 'west');
  await ui.sees(/^\+ "currency": "EUR", \+ "region": "west" $/, 'ins');
  await ui.confirm('Send the copy');
  await ui.sees(/Pending/, 'h1');
  const [copy] = await api.work('orders', 1);
  assert.equal(copy.payload, payload.replace('???', 'EUR'));
  assert.match(await api.text('GET', `/messages/${copy.id}`), /"user": ?1234567890123456789, ?"region": ?"west"/);
  await ui.refresh();
  await ui.sees(/Succeeded/, 'h1');
  await ui.press('Discard the original');
  await ui.confirm('Discard 1');
  await ui.sees(/Done 1 discarded/);
}

export async function secondEditKeepsTypedHeaders(ui, api) {
  const headers = (region) => [
    { name: 'sent', type: 'timestamp', value: 1780315200 },
    { name: 'hop', type: 'int32', value: 1 },
    { name: 'hop', type: 'int32', value: 2 },
    { name: 'region', type: 'string', value: region },
  ];
  const { id } = await api.deadLetters('orders', 1, { header_list: headers('east') });
  await ui.open(`letter/${id}?do=edit`);
  await ui.fill('Payload', '{\n"order": 2,\n}');
  await ui.sees(/Not valid JSON/, 'dialog');
  await ui.fill('Payload', '{"order":2}');
  await replace(ui, 'Headers', 'east', 'west');
  await api.post(`/queues/orders/messages/${id}/edit`, { payload: 'by a colleague' });
  await ui.submit('Send the copy');
  await ui.field('Send another copy').check();
  await ui.confirm('Send the copy');
  const [, copy] = await api.work('orders', 2);
  assert.deepEqual([copy.payload, copy.header_list], ['{"order":2}', headers('west')]);
}

export async function historyAndComparison(ui, api) {
  await api.deadLetters('orders', 1, { payload: '{"order":7}' });
  const { ids } = await api.enqueue('orders');
  for (let i = 0; i < 3; i++) await api.fail('orders', 1, { permanent: false, retry_after_seconds: 0, detail: `line ${i}` });
  await ui.open(`letter/${ids[0]}?q=queue:orders`);
  await ui.sees(/^Enqueued.*Attempt 1 failed.*Timeout.*Attempt 2 failed.*Same error.*Attempt 3.*Died after 3 attempts/, '.timeline');
  await ui.sees(/^Redrive$/, '.primary');
  await ui.follow('Attempts 1 and 2');
  await ui.sees(/- line 0 \+ line 1/, '.diff');
  await ui.follow('With message');
  await ui.sees(/\+ "order": 7/, '.diff');
}

export async function payloadFormats(ui, api) {
  const items = Array.from({ length: 20_000 }, (_, sku) => ({ sku }));
  for (const [payload, expected] of [
    ['{"big": 12345678901234567890, "price": 1.10}', /JSON.*12345678901234567890 "price": 1\.10/],
    ['x', /1 byte, text/],
    [Buffer.from('fffe2062', 'hex'), /The payload is not text.*binary.*ff fe 20 62/],
    [gzipSync('{"inside":7}'), /compressed with gzip.*"inside": 7/],
    [Buffer.from('81a46e616d6593d0fec0cfffffffffffffffff', 'hex'), /MessagePack.*"name": \[ -2 null 18446744073709551615/],
    ['['.repeat(900) + ']'.repeat(900), /1,800 bytes, JSON/],
    ['word '.repeat(41_000), /the rest is in the download/],
    [JSON.stringify({ items }), /"items": \[ 20,000 items/],
  ]) {
    const { id } = await api.deadLetters('a/b', 1, { payload_base64: Buffer.from(payload).toString('base64') });
    await ui.open(`letter/${id}`);
    await ui.sees(expected);
  }
  await ui.press(/"items"/);
  await ui.sees(/"sku": 99 } Show more/);
  assert.equal(readFileSync(await ui.download(ui.page.getByText('Download')), 'utf8'), JSON.stringify({ items }));
}

export async function markupIsShownAsText(ui, api) {
  const markup = '<img src=x><i>x</i>';
  const { id, cause } = await api.deadLetters(
    markup,
    1,
    { payload: markup, key: markup, headers: { [markup]: markup } },
    { error: markup, error_class: markup, detail: markup },
  );
  for (const path of ['', 'causes', `cause/${cause}`, 'letters', `letter/${id}`, 'workers', `queue/${encodeURIComponent(markup)}`]) {
    await ui.open(path);
    await ui.sees(/<img src=x>/);
    assert.equal(await ui.page.locator('img, i').count(), 0);
  }
}
