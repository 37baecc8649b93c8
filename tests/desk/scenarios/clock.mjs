// Scenarios on a server with a test clock.
import assert from 'node:assert/strict';

export async function oldFailuresStayVisible(ui, api, { setClock }) {
  await setClock('2026-06-01 21:11:00');
  const { cause } = await api.deadLetters('orders', 1000);
  const { ids } = await api.enqueue('mails');
  await ui.open(`cause/${cause}`);
  await ui.sees(/Pause orders/, '.primary');
  await setClock('2026-06-02 02:11:00');
  await api.deadLetters('orders', 2);
  await setClock('2026-06-02 02:12:00');
  await ui.refresh();
  await ui.sees(/First seen yesterday 21:11/);
  await ui.sees(/^Send a sample$/, '.primary');
  await ui.open('');
  await ui.sees(/1,002 dead letters in orders. First seen 5 h ago, last seen 1 min ago.*mails No worker since/);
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
