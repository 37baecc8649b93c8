// A queue's settings on a server that also has defaults for the lease, the backoff and the time limits.
import assert from 'node:assert/strict';
import { openDialog, save, shows, signIn } from '../settings_dialog.mjs';

export async function theyReplaceTheBuiltInValues(ui, api, { token }) {
  await api.put('/queues/orders', { protect: false });
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await shows(ui, {
    Lease: ['90', '1.5 min; server setting default.lease_seconds'],
    'Attempt time limit': ['600', '10 min; server setting default.max_attempt_seconds'],
    'Max outage': ['14400', '4 h; server setting default.outage_seconds'],
  });
}

export async function eachBackoffMemberIsInheritedSeparately(ui, api, { token }) {
  await api.put('/queues/orders');
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await shows(ui, { Backoff: ['exponential (default)', 'Built-in'], 'Base delay': ['5', 'Server setting default.backoff.base_seconds'] });
  await ui.fill('Max delay', '30');
  assert.deepEqual(await save(ui), { backoff: { cap_seconds: 30 } });
  assert.deepEqual((await api.get('/queues/orders')).declared, ['backoff.cap_seconds']);

  await openDialog(ui, 'orders');
  await shows(ui, {
    Backoff: ['exponential (default)', 'Built-in'],
    'Base delay': ['5', 'Server setting default.backoff.base_seconds'],
    'Max delay': ['30', 'Queue policy'],
  });
  await ui.fill('Max delay', '');
  await save(ui);
  assert.deepEqual((await api.get('/queues/orders')).declared, []);
}
