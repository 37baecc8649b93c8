// The alerts dialog on a server with `objectives-default`, which a queue inherits as a whole or not at all.
import assert from 'node:assert/strict';
import { openDialog, save } from '../settings_dialog.mjs';

export async function aChangeKeepsTheOtherDefaults(ui, api) {
  await api.put('/queues/orders');
  await openDialog(ui, 'orders', 'alerts');
  await ui.fill('Dead share', '');
  await ui.sees(/Turned off/, '.objectives');
  await save(ui);
  assert.deepEqual((await api.get('/queues/orders')).policy.objectives, { finish_seconds: 3600 });

  await openDialog(ui, 'orders', 'alerts');
  await ui.fill('Time to finish', '');
  await ui.sees(/Returns to the server's default/, '.objectives');
  await save(ui);
  assert.equal((await api.get('/queues/orders')).objectives.dead_share, 0.05);
}

export async function clearingAllDefaultsExemptsTheQueue(ui, api) {
  await api.put('/queues/orders');
  await openDialog(ui, 'orders', 'alerts');
  await ui.fill('Time to finish', '');
  await ui.fill('Dead share', '');
  await ui.lacks(/Returns to/, '.objectives');
  await save(ui);
  const { policy, objectives } = await api.get('/queues/orders');
  assert.deepEqual([policy.objectives, objectives], [{}, undefined]);
}
