// Incidents, snoozes and the alert `objective`, on a server with a test clock that sends no alerts.
import assert from 'node:assert/strict';

const ALERT = { kind: 'objective', url: 'http://127.0.0.1:1/' };
const MARKUP = '<img src=x onerror=alert(1)>';

export async function eachIncidentSaysWhatEndsIt(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  const schedules = [{ name: 'closing', cron: '@yearly' }];
  await api.put('/queues/payments', { objectives: { dead_share: 0, success_seconds: 3600 }, schedules });
  await api.get('/queues/payments');
  await setClock('2026-06-01 11:00:00');
  await api.post('/queues/payments/schedules/closing/run');
  await api.fail('payments', 1, { error_class: MARKUP });
  await setClock('2026-06-01 11:02:00');
  await setClock('2026-06-01 13:00:00');
  await ui.open('queue/payments');
  await ui.sees(/Silent No message has succeeded for 3h.* Ends when a message succeeds.$/, '.incidents');
  await ui.sees(/1 message has died .* <img src=.* Ends when its dead letters are discarded or successfully redriven/, '.incidents');
  await ui.sees(/schedule "closing" .* Ends when a run succeeds/, '.incidents');
  await ui.sees(/Deaths 1 unresolved Objective: 0%, missed A death counts until .* Without a success 3 h Objective: 1 h, missed/);
  await ui.open('');
  for (const line of [/Silent since/, /<img src=.* Dying since/, /Schedule since .*"closing"/]) await ui.sees(line, '.items');
  await ui.sees(/1 unresolved \/ 0%/, 'tbody');
}

export async function aPaymentThatIsLateAndThenDiesIsOneProblem(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments', { objectives: { dead_share: 0, finish_seconds: 900 } });
  await api.enqueue('payments');
  await api.fail('payments', 1, { permanent: false });
  await setClock('2026-06-01 10:16:00');
  await api.fail('payments', 1);
  await setClock('2026-06-01 10:18:00');
  await ui.open('');
  await ui.sees(/^1 problem needs attention Timeout.* Dying since .* Late since/);
}

export async function aVerdictWithoutACauseJoinsItsIncident(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments', { objectives: { dead_share: 0.05 } });
  const { cause } = await api.deadLetters('payments', 20);
  await api.patch(`/groups/${cause}`, { muted: true });
  await setClock('2026-06-01 10:02:00');
  await ui.open('');
  await ui.sees(/^1 problem needs attention Timeout.* Dying since/);
}

export async function unattendedLettersAreAcknowledgedForAWhile(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments');
  await ui.open('queue/payments');
  await ui.press('Alerts');
  await ui.fill('Time to triage', '3600');
  await ui.sees(/Pages once a dead letter has been unattended for 1 h/, 'dialog');
  await ui.confirm('Save');
  await ui.sees(/Unattended letters None overdue Objective: 1 h/);
  const { cause } = await api.deadLetters('payments');
  await setClock('2026-06-01 10:01:00');
  await setClock('2026-06-01 11:02:00');
  await ui.sees(/Unattended 1 dead letter is unattended.* Timeout.* Ends when .* resolved or muted/, '.incidents');
  await ui.sees(/payments Degraded.* Unattended letters Open incident Objective: 1 h, missed/);
  await ui.open('');
  await ui.sees(/^1 problem needs attention.* Unattended since .* Next: .* --ack .* --mute/);

  await ui.open(`cause/${cause}`);
  await ui.press('Acknowledge');
  await ui.field('Duration').selectOption('4 hours');
  await ui.confirm('Acknowledge');
  await ui.sees(/Acknowledged until 15:02:00 UTC/);
  await ui.press('Assign to me');
  await ui.fill('Owner', 'ann');
  await ui.confirm('Save');
  await ui.sees(/Assigned to ann.* Acknowledged until 15:02:00 UTC/);
  await setClock('2026-06-01 11:04:00');
  await ui.open('');
  await ui.sees(/^1 problem needs attention.* its cause is acknowledged/);

  await setClock('2026-06-01 16:00:00');
  await ui.open(`cause/${cause}`);
  await ui.sees(/Acknowledgement ended.* Was acknowledged until 15:02:00 UTC/);
  await ui.press('Owner and note');
  await ui.confirm('Save');
  await ui.sees(/Acknowledged until 2 Jun 16:00:00 UTC/);
}

export async function aQueueIsSnoozed(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments', { objectives: { dead_share: 0 }, alerts: [ALERT] });
  await api.deadLetters('payments');
  await setClock('2026-06-01 10:02:00');
  await ui.open('queue/payments');
  await ui.press('Snooze');
  await ui.field('Duration').selectOption('4 hours');
  await ui.confirm('Snooze');
  await ui.sees(/Incidents Alerts are snoozed until 14:02:00 UTC/);
  await ui.open('');
  await ui.sees(/Dying since .* Alerts are snoozed until 14:02:00 UTC/, '.items');
  await ui.open('queue/payments');
  await ui.press('End the snooze');
  await ui.confirm('End the snooze');
  await ui.lacks(/snoozed/);
  assert.equal((await api.get('/queues/payments')).alerts_snoozed_until, null);
}

export async function theFormProposesObjectiveForAPager(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments');
  await ui.open('queue/payments');
  await ui.press('Alerts');
  await ui.press('Add an alert');
  for (const [format, kind] of Object.entries({ teams: 'unhealthy', pagerduty: 'objective' })) {
    await ui.field('Send to').selectOption(format);
    assert.equal(await ui.field('When').inputValue(), kind);
  }
  await ui.sees(/Declare an objective above/, 'dialog');
  await ui.field('When').selectOption('unhealthy');
  await ui.sees(/also pages for failures that miss no objective/, 'dialog');
  await ui.field('When').selectOption('objective');
  await ui.field('Send to').selectOption('json');
  await ui.fill('URL', ALERT.url);
  await ui.fill('Dead per hour', '2.5');
  await ui.fill('No success', '600');
  await ui.confirm('Save');
  await ui.sees(/Dead in the last hour 0 Objective: 2.5 per hour Without a success 0 s Objective: 10 min/);
  const { objectives, alerts } = (await api.get('/queues/payments')).policy;
  assert.deepEqual([objectives, alerts[0].kind], [{ success_seconds: 600, dead_per_hour: 2.5 }, 'objective']);
}

export async function anErrorQueueShowsCounts(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/errors', { error_queue: true, objectives: { dead_share: 0.05 } });
  await api.enqueue('errors', 3);
  await ui.open('queue/errors');
  await ui.sees(/Dead in the last hour 3 Objective: 1 per hour/);
  await api.patch('/queues/errors', { objectives: null });
  await ui.open('queues');
  await ui.sees(/^3$/, 'td:nth-last-child(2) .compared');
}

export async function theAgeChartIncludesRetries(ui, api, { setClock }) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/payments', { backoff: { kind: 'fixed', base_seconds: 3600, jitter: 'none' } });
  await api.enqueue('payments');
  await api.fail('payments', 1, { permanent: false });
  await setClock('2026-06-01 10:50:00');
  await ui.open('queue/payments');
  await ui.sees(/Oldest unfinished 50 min Oldest ready message 0 s/, '.charts');
}
