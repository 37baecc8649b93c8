// The queue `orders` has a consumer with no-ack.
import assert from 'node:assert/strict';

export async function isShownAndDismissed(ui, api) {
  await ui.open('queues');
  await ui.sees(/Healthy Failures unseen/, 'tbody');
  await ui.open('queue/orders');
  await ui.sees(/Nixie cannot see failures: .* set noAck: false/, '.page-header');
  await ui.press('Dismiss the notice');
  await ui.confirm('Dismiss');
  assert((await api.get('/queues/orders')).unseen_failures_dismissed);
  await ui.open('queue/orders');
  assert.doesNotMatch(await ui.text(), /cannot see failures/);
}
