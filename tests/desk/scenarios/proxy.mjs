// Scenarios behind nginx.
import assert from 'node:assert/strict';
import { DESKTOP, PHONE } from '../browser.mjs';

export async function incident(ui, api, { link, queue, properties, outcome, work, advanceClock }) {
  const hasWorkers = outcome === 'succeeded'; // Nixie cannot pause the consumers of an external broker.
  await ui.page.setViewportSize(PHONE);
  await ui.page.goto(link);
  await ui.sees(new RegExp(`25 dead letters in ${queue}.*payload.customer.id acme all`));
  const { y, height } = await ui.button('Redrive 25').boundingBox();
  assert(y + height <= PHONE.height);

  await ui.page.locator('tbody a').first().click();
  for (const text of properties) await ui.sees(new RegExp(`Payload.*Properties.*${text}`));
  assert((await ui.button('Redrive').isEnabled()) && (await ui.button('Edit and send').isEnabled()));
  await ui.page.goBack();

  await ui.press('More actions');
  if (hasWorkers) {
    await ui.press(`Pause ${queue}`);
    await ui.confirm('Pause');
    assert.deepEqual(
      (await api.get('/queues')).queues.filter((q) => q.paused).map((q) => q.queue),
      [queue],
    );
  }
  await ui.press('Send a sample');
  if (hasWorkers) assert.equal(await ui.field('Destination').getAttribute('placeholder'), queue);
  await ui.confirm('Send 10 of 25');
  await work(10);
  await ui.sees(new RegExp(`Sample finished All 10 ${outcome}`));

  await advanceClock(6 * 3600);
  await ui.page.setViewportSize(DESKTOP);
  await ui.open('');
  await ui.sees(new RegExp(`2 problems need attention.*${hasWorkers ? 'Paused by.*' : ''}15 dead letters`));
  await ui.page.goto(link);
  await ui.press('Redrive 15');
  await ui.sees(/Redrive 1: All 10.*No messages can be sent/, 'dialog');
  await ui.page.locator('dialog').getByText('Send the remaining 15').click();
  if (hasWorkers) await ui.field(`Also resume ${queue}`).check();
  await ui.confirm('Continue with 15');
  await work(25);
  await ui.sees(new RegExp(`Done All 25 ${outcome}`));
  await ui.open('');
  await ui.sees(/Nothing needs attention/);

  if (!queue.startsWith('//')) return;
  await ui.open(`queue/${encodeURIComponent(queue)}`);
  await ui.sees(/orders Dead-letter exchange \S*dlx Queue, bound with # \/\/shop\/orders-dlq/, '.flow');
  await ui.open('workers');
  await ui.sees(/Pika.* guest shop Running 1/, '[aria-label=Connections]');
}

export async function outage(ui, api, { token, stop, start }) {
  const { cause } = await api.deadLetters('orders', 5);
  await ui.open(`cause/${cause}`);
  await ui.signIn(token);
  await ui.sees(/5 dead letters/);
  await stop();
  await ui.refresh();
  await ui.sees(/not responding. Showing data from/, '[role=alert]');
  assert.equal(await ui.page.locator('tbody tr').count(), 5);
  await ui.follow('Queues');
  await ui.sees(/^This page could not be loaded/);
  await start();
  await ui.sees(/^1 queue/);
}

export async function wrongHost(ui, api, { token }) {
  await api.put('/queues/orders');
  await ui.open('queue/orders?do=pause');
  await ui.signIn(token);
  await ui.submit('Pause');
  await ui.sees(/Host/, '[role=alert]');
}
