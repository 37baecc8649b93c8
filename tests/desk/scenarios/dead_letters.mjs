// Causes, searches and bulk actions.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

export async function selectDiscardAndRestoreByKeyboard(ui, api) {
  const { cause } = await api.deadLetters('orders', 30);
  await ui.open(`cause/${cause}`);
  for (const key of 'jx') await ui.key(key);
  await api.deadLetters('orders');
  await ui.key('.');
  await ui.sees(/31 dead letters/);
  for (const key of 'jxd') await ui.key(key);
  await ui.sees(/^Discard 2$/, '#yes');
  await ui.key('Escape');
  await ui.page.locator('dialog').waitFor({ state: 'detached' });
  await ui.key('d');
  await ui.field('Obsolete').press('Space');
  await ui.key('Enter');
  await ui.sees(/2 discarded.*Restore 2.*Reason obsolete/);
  await ui.key('u');
  await ui.confirm('Restore 2');
  await ui.sees(/2 were restored\./);
  await ui.lacks(/Restore 2/);
}

export async function countsAreExact(ui, api, { cli }) {
  await api.deadLetters('mails', 2);
  for (const [customer, n] of [['first', 1], ['acme', 3], ...Array(6).fill(['other', 1000]), ['acme', 60]])
    await api.deadLetters('orders', n, { payload: JSON.stringify({ customer }) });
  await ui.open('letters?q=payload.customer:first');
  await ui.sees(/\b1 matching dead letter.*"first"/);
  await ui.search('#q', 'error:Timeout');
  await ui.sees(/6,066 matching.*in several queues/);
  assert(await ui.button('Redrive 6,066').isDisabled());

  await ui.page.route('**/dead?*nobody*cursor=*', () => {});
  await ui.search('#q', 'nobody');
  await ui.sees(/Searching: [\d,]+ messages scanned/);
  await ui.press('Cancel');
  await ui.sees(/^Cancelled/);

  await ui.open('letters?q=payload.customer:acme');
  const file = await ui.download(ui.button('Export'));
  assert.equal(readFileSync(file, 'utf8').match(/acme\\"/g).length, 63);
  assert.equal(await cli('import', file, '--dry-run'), 0);
  await ui.page.route('**/export?*', (route) => route.fulfill({ body: '{"nixie_export":1,"count":0,"damaged":2}\n' }), { times: 1 });
  await ui.download(ui.button('Export'));
  await ui.sees(/The file lacks 2 damaged letters/);
  await ui.press('Close');
  await ui.press('Discard 63');
  await ui.field('Test').check();
  await api.deadLetters('orders', 1, { payload: '{"customer":"acme"}' });
  await ui.confirm('Discard 63');
  await ui.sees(/Done 63 discarded/);
}

export async function causeShowsWhoIsAffected(ui, api) {
  const customer = (i) => (i % 10 ? 'acme' : 'globex');
  const message = (i) => ({
    key: customer(i),
    payload: `{"shop":1234567890123456789,"customer":{"id":"${customer(i)}"},"scan":"${'x'.repeat(50_000)}"}`,
  });
  const { cause } = await api.deadLetters('scans', 20, message, { detail: 'Traceback\n  File "/app/jobs.py", line 31' });
  await ui.open(`cause/${cause}`);
  await ui.sees(/payload.shop 1234567890123456789 all.*key acme 90%.*payload.customer.id acme 90%.*jobs.py/);
  const largest = await ui.page.evaluate(() =>
    Math.max(
      ...performance
        .getEntriesByType('resource')
        .filter((e) => e.initiatorType === 'fetch')
        .map((e) => e.decodedBodySize),
    ),
  );
  assert(largest < 100_000, `a reply had ${largest} bytes`);
  await ui.follow('globex');
  await ui.sees(/^2 matching dead letters/);
}

export async function repeatFailuresAndForce(ui, api) {
  await api.put('/queues/orders', { redrive_limit: 1 });
  const { id } = await api.deadLetters('orders', 8);
  const job = await api.post('/redrives', { queue: 'orders', all: true });
  await api.fail('orders', 8, { error_class: 'BadData' });
  await api.deadLetters('orders', 4);
  await ui.open(`redrive/${job.id}`);
  await ui.sees(/Why they failed again BadData: .* ms 8 Details/);
  await ui.press('Redrive 4 newer messages');
  await ui.sees(/^Redrive 4$/, '#yes');

  if ((await api.get(`/redrives/${job.id}`)).state === 'stopped') await api.patch(`/redrives/${job.id}`, { state: 'cancelled' });
  await api.put('/queues/review');
  await ui.open(`letter/${id}?do=redrive`);
  await ui.sees(/1 at the redrive limit.*No messages can be sent/, 'dialog');
  await ui.field('Force').check();
  await ui.fill('Destination', 'review');
  await ui.confirm('Redrive 1');
  await api.work('review', 1);
}

export async function controlARunningJob(ui, api) {
  const { cause } = await api.deadLetters('orders', 5);
  const { id } = await api.post('/redrives', { queue: 'orders', filter: `group:${cause}`, rate: 0.001 });
  await ui.open(`job/${id}`);
  await ui.sees(/Cause Timeout: no answer/);
  await ui.press('Pause');
  await ui.confirm('Pause the job');
  await ui.press('Change rate');
  await ui.fill('Messages per second', '7');
  await ui.confirm('Save');
  await ui.sees(/Paused.*7 per second/);
  await ui.press('Cancel');
  await ui.confirm('Cancel the job');
  await ui.sees(/Cancelled/, 'h1');
}

export async function noteDetectsAConcurrentChange(ui, api) {
  const { cause } = await api.deadLetters('orders');
  await ui.open(`cause/${cause}?do=note`);
  await ui.fill('Owner', 'payments');
  await api.patch(`/groups/${cause}`, { note: 'provider outage' });
  await ui.submit('Save');
  await ui.sees(/provider outage.*Nothing was saved/, 'dialog');
  await ui.field('Apply my changes').check();
  await ui.confirm('Save');
  await ui.sees(/Acknowledged.*Assigned to payments.*Note: provider outage/);
  await ui.open('');
  await ui.sees(/1 problem needs attention/);
}

export async function searchAcrossQueues(ui, api) {
  const { id } = await api.deadLetters('orders', 1, { payload: 'Parcel for ACME {"size":3} https://shop.example/7 colour:red' });
  await api.enqueue('mails', 1, { payload: 'Welcome, acme', key: 'k' });
  await ui.open('');
  for (const [input, expected] of [
    ['acme', /Dead letters.*Parcel.*Waiting.*Welcome/],
    [`${id}`, /Message with this ID.*orders Dead Parcel/],
    ['key:k', /No dead letters found.*Welcome/],
    ['"parcel for" queue:orders', /Parcel.*No messages found/],
    ['mail', /Queues.*mails/],
    ['"size":3', /^Results for "size.*Parcel/],
    ['https://shop.example/7', /^Results for https.*Parcel/],
    ['Timeout: no answer', /^Results for Timeout.*Parcel/],
    ['colour:red', /Invalid filter/],
  ]) {
    await ui.search('#search', input);
    await ui.sees(expected);
  }
  await ui.follow('Search for this text instead');
  await ui.sees(/Parcel/);
  await ui.open('causes?q=answer');
  await ui.sees(/^1 cause/);
}

export async function newerCausesDoNotHideTheLargest(ui, api) {
  await api.deadLetters('orders', 50);
  for (let i = 0; i < 14; i++) await api.deadLetters(`queue-${i}`);
  await ui.open('');
  await ui.sees(/orders: 50 dead letters.* queue-13: .*3 more open causes/);
}

export async function discardLinksToTheJobThatHoldsTheMessage(ui, api) {
  const { ids } = await api.deadLetters('orders', 2);
  await api.post('/redrives', { queue: 'orders', all: true, sample: 1, hold: true });
  const [sent] = await api.work('orders', 1);
  await ui.open(`letter/${ids.find((id) => id !== sent.id)}?do=discard`);
  await ui.sees(/Held by Job 1.*Discard$/, 'dialog');
}

export async function sharedDeadLetterQueue(ui, api) {
  await api.put('/queues/dlq');
  for (const [queue, n] of [
    ['mails', 4],
    ['orders', 60],
  ]) {
    await api.put(`/queues/${queue}`, { dead_target: { queue: 'dlq' } });
    await api.deadLetters(queue, n);
  }
  await ui.open('queue/dlq?do=delete');
  await ui.sees(/0 unfinished messages and 64 dead letters/, 'dialog');
  await ui.open('queue/dlq?do=empty');
  await ui.sees(/includes 64 dead letters.*Discard 64 messages/, 'dialog');
  await ui.open('letters?q=queue:dlq&do=redrive');
  await ui.sees(/^Redrive 64$/, '#yes');
  await ui.press('Close');
  await ui.field('Select all').click();
  await ui.press('Discard 50');
  await ui.sees(/^Discard 50$/, '#yes');

  await api.call('DELETE', '/queues/mails');
  await ui.open('letter/1?do=discard');
  await ui.sees(/^Discard 1$/, '#yes');
}

export async function commonValuesOmitBinaryHeaders(ui, api) {
  const { cause } = await api.deadLetters('orders', 3, { headers: { partition: '\0\0\0\u0002', tenant: 'acme' } });
  await ui.open(`cause/${cause}`);
  await ui.sees(/header\.tenant acme all/);
  await ui.lacks(/header\.partition/);
}
