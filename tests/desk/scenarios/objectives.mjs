// A queue's objectives, on a server with a test clock.
import assert from 'node:assert/strict';
import { PHONE } from '../browser.mjs';

export async function figuresAreBesideTheObjectives(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments', { objectives: { finish_seconds: 300, dead_share: 0.00005 } });
  await api.enqueue('payments', 5);
  await api.work('payments', 3);
  await api.fail('payments', 1);
  await api.enqueue('mail', 1);
  await setClock('2026-06-01 10:06:00');
  await ui.open('queues');
  await ui.sees(/^payments Stalled .* 6 min \/ 5 min 25% \/ 0.005% .*mail Healthy .* 6 min –/, 'tbody');
  await ui.page.setViewportSize(PHONE);
  await ui.sees(/^payments Stalled Oldest 6 min \/ 5 min Dead 25% \/ 0.005%/, 'tbody');
  await ui.open('queue/payments');
  await ui.sees(/Oldest unfinished 6 min Objective: 5 min, missed Dead in the last hour 25% Objective: 0.005% /);
}

export async function theAlertsDialogEditsThem(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments');
  await ui.open('queue/payments');
  for (const [seconds, share, stored, shown] of [
    ['900', '0', { finish_seconds: 900, dead_share: 0 }, /Objective: 15 min .* Objective: 0%/],
    ['', '0.02', { dead_share: 0.02 }, /No objective .* Objective: 2%/],
    ['', '', undefined, /Size 0 bytes History/],
  ]) {
    await ui.press('Alerts');
    await ui.fill('Time to finish', seconds);
    await ui.fill('Dead share', share);
    await ui.confirm('Save');
    await ui.sees(shown);
    assert.deepEqual((await api.get('/queues/payments')).policy.objectives, stored);
  }
}
