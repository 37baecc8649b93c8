// Scenarios on a server with a test clock.
import assert from 'node:assert/strict';
import { Console } from '../browser.mjs';

export async function oldFailuresStayVisible(ui, api, { setClock }) {
  await setClock('2026-06-01 21:11:00');
  const { cause } = await api.deadLetters('orders', 1000);
  await api.enqueue('orders', 3);
  await api.work('orders', 3); // without successes, the later deaths would continue an outage
  const { ids } = await api.enqueue('mails');
  await ui.open(`cause/${cause}`);
  await setClock('2026-06-02 02:11:00');
  await api.deadLetters('orders', 2);
  await setClock('2026-06-02 02:12:00');
  await ui.refresh();
  await ui.sees(/First seen yesterday 21:11/);
  await ui.sees(/^Redrive 1,002$/, '.primary');
  await ui.open('');
  await ui.sees(/mails: 1 message waits, and no worker.*orders: 1,002 dead letters. Last seen 1 min ago/);
  await api.work('mails', 1);
  await ui.open(`letter/${ids[0]}`);
  await ui.sees(/Succeeded just now/, '.lead');
}

export async function shorterRetentionCountsItsLoss(ui, api, { setClock }) {
  await setClock('2026-06-01 00:00:00');
  await api.deadLetters('orders', 437);
  await setClock('2026-06-02 00:00:00');
  await api.deadLetters('orders', 3);
  await ui.open('queue/orders?do=settings');
  await ui.fill('Retention', '14');
  await ui.sees(/Save and delete 437 dead letters/, '#yes');
  await ui.fill('Retention', '1209600');
  await ui.sees(/14 days/, 'dialog');
  await ui.confirm('Save');
  assert.equal((await api.get('/queues/orders')).counts.dead, 440);
}

export async function aShownTimeFindsItsLetter(ui, api, { setClock }) {
  const ids = [];
  for (const time of ['2026-06-01 21:11:07', '2026-09-09 20:00:00', '2026-09-10 20:00:00', '2027-01-04 09:30:00', '2027-01-05 09:30:00']) {
    await setClock(time);
    await api.put('/queues/orders', { retention: { dead_seconds: null } });
    ids.push((await api.deadLetters('orders')).id);
  }
  const local = await Console.start(ui.page.context().browser(), ui.url, 'America/St_Johns');
  await local.page.addInitScript(() => localStorage.setItem('times', 'exact'));
  await local.open('letters');
  const shown = (await local.page.locator('tbody time').allInnerTexts()).reverse();
  assert.deepEqual([shown[0], ...shown.slice(3)], ['1 Jun 2026 18:41:07 UTC-2:30', 'yesterday 06:00:00 UTC-3:30', '06:00:00 UTC-3:30']);
  for (const [input, expected] of [
    ...shown.map((time, index) => [time, [ids[index]]]),
    ['06:00', [ids[4]]],
    ['died:>="yesterday 06:00" queue:orders', [ids[4], ids[3]]],
    ['died:"2027-01-05 09:30"', [ids[4]]],
  ]) {
    await local.open(`search?q=${encodeURIComponent(input)}`);
    await local.sees(new RegExp(`^${expected.join(' ')}$`), '[aria-label="Dead letters"] td:first-child');
  }
  await local.page.context().close();
}
