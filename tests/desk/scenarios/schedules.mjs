// A queue's schedules, on a server with a test clock.
import assert from 'node:assert/strict';

export async function aBrokenScheduleIsRunAndPaused(ui, api, { setClock }) {
  await setClock('2027-03-23 10:00:00');
  await api.put('/queues/reports', { schedules: [{ name: 'nightly', cron: '30 2 * * *', time_zone: 'Europe/Berlin' }] });
  await setClock('2027-03-26 01:31:00');
  await ui.open('queue/reports');
  await ui.sees(/Next times 2027-03-27 02:30 2027-03-28 03:00 2027-03-29 02:30 Current run Pending .* Missed runs 2/);
  await api.fail('reports', 1);
  await ui.sees(/Degraded .*A run of schedule "nightly" .* has died.* Last outcome Dead/);
  await ui.page.getByRole('link', { name: 'Pause nightly' }).click();
  await ui.confirm('Pause');
  await ui.sees(/Paused .* Next times None/);
  await ui.page.getByRole('link', { name: 'Run now nightly' }).click();
  await ui.confirm('Run now');
  await ui.sees(/Current run Pending/);
  await api.work('reports', 1);
  await ui.sees(/Last outcome Succeeded/);
  assert.equal((await api.get('/queues/reports/schedules')).schedules[0].paused, true);
}
