// A queue's settings on a server with the configuration of `nixie init`.
import assert from 'node:assert/strict';
import { openDialog, save, shows, signIn } from '../settings_dialog.mjs';

export async function savingKeepsTheInheritedValues(ui, api, { token }) {
  await api.put('/queues/orders');
  const { settings } = await api.get('/queues/orders/effective');
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await shows(ui, {
    Protect: ['On (default)', 'Server setting default.protect'],
    'Attempt limit': ['8', 'Server setting default.max_retries'],
    'Retry rejected': ['Off (default)', 'Built-in'],
    Lease: ['300', '5 min; built-in'],
    'Max outage': ['3600', '1 h; built-in'],
    'Keep after sending': ['604800', '7 days; built-in'],
    'Attempt time limit': ['Unlimited', 'Built-in'],
  });
  assert.equal(await ui.field('Policy').inputValue(), '{}');
  await ui.fill('Owner', 'billing');
  await ui.sees(/^- \{\} \+ \{ \+ "owner": "billing" \+ \} ?$/, '.diff');
  assert.deepEqual(await save(ui), { owner: 'billing' });
  const others = (settings) => settings.filter(({ name }) => name !== 'owner');
  assert.deepEqual(others((await api.get('/queues/orders/effective')).settings), others(settings));
}

export async function overrideAndInheritAgain(ui, api, { token }) {
  await api.put('/queues/orders');
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await ui.field('Protect').selectOption('Off');
  await ui.fill('Attempt limit', '3'); // the built-in value
  assert.deepEqual(await save(ui), { protect: false, max_retries: 3 });

  await openDialog(ui, 'orders');
  await shows(ui, {
    Protect: ['Off', 'Queue policy'],
    'Attempt limit': ['3', 'Queue policy'],
    'Retry rejected': ['Off (default)', 'Built-in'],
  });
  await ui.field('Protect').selectOption('Default');
  await ui.fill('Attempt limit', '');
  await shows(ui, { 'Attempt limit': ['Default', 'Returns to the default'] });
  assert.deepEqual(await save(ui), { protect: null, max_retries: null });

  await openDialog(ui, 'orders');
  await shows(ui, {
    Protect: ['On (default)', 'Server setting default.protect'],
    'Attempt limit': ['8', 'Server setting default.max_retries'],
  });
}

export async function anInheritedValueCanBecomeTheQueuesOwn(ui, api, { token }) {
  await api.put('/queues/orders');
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await ui.page.getByText('settings as JSON').click();
  await ui.fill('Policy', '{"max_retries": 8}');
  await shows(ui, { 'Attempt limit': ['8', 'Changed'] });
  await ui.field('Protect').selectOption('On');
  assert.deepEqual(await save(ui), { max_retries: 8, protect: true });
  await openDialog(ui, 'orders');
  await shows(ui, { 'Attempt limit': ['8', 'Queue policy'], Protect: ['On', 'Queue policy'] });
}

export async function restoringEachFieldChangesNothing(ui, api, { token }) {
  await api.put('/queues/inherits');
  await api.put('/queues/declares', {
    protect: false,
    backoff: { jitter: 'full' },
    retention: { succeeded_seconds: 60 },
    breaker: { probes: 2 },
    mask: ['payload.card', 'result'],
    dead_target: { queue: 'inherits', reasons: ['max_retries'] },
    push: { url: 'https://shop.invalid/', timeout_seconds: 7 },
  });
  await signIn(ui, token);
  for (const queue of ['inherits', 'declares']) {
    await openDialog(ui, queue);
    const fields = await ui.page.locator('.settings :is(input, select)').all();
    assert(fields.length > 25);
    for (const field of fields) {
      const [value, options] = await field.evaluate(({ value, options }) => [value, options && Array.from(options, (o) => o.value)]);
      for (const other of options ?? ['7', '']) await (options ? field.selectOption(other) : field.fill(other));
      await (options ? field.selectOption(value) : field.fill(value));
    }
    await ui.sees(/No changes yet/, '.dialog-footer');
    await ui.lacks(/./, '.diff');
  }
}

export async function protocolsAndPatternPoliciesAreNamed(ui, api, { token }) {
  await api.post('/definitions', { queues: [{ name: 'orders', vhost: '/', durable: true, arguments: { 'x-message-ttl': 30_000 } }] });
  await api.put('/policies/limits', { pattern: 'orders', definition: { 'max-length': 9 } });
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await shows(ui, { 'Time to live': ['30', 'AMQP argument x-message-ttl'] });
  await ui.sees(/Set by AMQP clients or pattern policies.*max_ready_messages = 9 pattern policy limits/, 'dialog');
  await ui.fill('Time to live', '50');
  await shows(ui, { 'Time to live': ['50', 'Changed. Now 30, from the AMQP argument x-message-ttl'] });
  assert.deepEqual(await save(ui), { ttl_seconds: 50 });
  await openDialog(ui, 'orders');
  await shows(ui, { 'Time to live': ['50', 'Overridden with 30 by the AMQP argument x-message-ttl'] });

  await api.put('/queues/mails', { lease_seconds: 45, protocols: { sqs: {} } });
  await openDialog(ui, 'mails');
  await shows(ui, { Lease: ['45', 'SQS attribute VisibilityTimeout'] });
}

export async function theCardListsEverySetting(ui, api, { token }) {
  await api.put('/queues/orders');
  await signIn(ui, token);
  await ui.open('queue/orders');
  await ui.page.getByText('Origin of each setting').click();
  await ui.sees(/protect = true server setting default\.protect.*keep_sent_seconds = 604800 built-in/);
  const text = await ui.text();
  const { settings, undeclared } = await api.get('/queues/orders/effective');
  for (const { name } of [...settings, ...undeclared]) assert(text.includes(` ${name} = `), name);
}

export async function theAlertsDialogSavesOnlyItsChanges(ui, api, { token }) {
  const alerts = [{ kind: 'unhealthy', url: 'https://pager.invalid/', secret: 'secret' }];
  await api.put('/queues/orders', { alerts });
  await api.put('/queues/exempt', { objectives: { finish_seconds: 'off', dead_share: 'off' } });
  await signIn(ui, token);
  await openDialog(ui, 'orders', 'alerts');
  await ui.sees(/due for 1 h\. Server setting default\.objectives\.finish_seconds/, 'dialog');
  await ui.fill('Dead share', '0.1');
  await ui.lacks(/default\.objectives\.dead_share/, 'dialog');
  assert.deepEqual(await save(ui), { objectives: { dead_share: 0.1 } });

  await openDialog(ui, 'exempt', 'alerts');
  await ui.fill('No success', '600');
  assert.deepEqual(await save(ui), { objectives: { success_seconds: 600 } });
}

export async function aClearedObjectiveIsInheritedAgain(ui, api, { token }) {
  await api.put('/queues/orders', { objectives: { dead_share: 0, success_seconds: 600 } });
  await signIn(ui, token);
  await openDialog(ui, 'orders', 'alerts');
  await ui.fill('Dead share', '');
  await ui.sees(/Returns to the server's default/, '.objectives');
  assert.deepEqual(await save(ui), { objectives: { dead_share: null } });
  assert.equal((await api.get('/queues/orders')).objectives.dead_share, 0.05);
}

export async function anObjectiveIsTurnedOffAndOnAgain(ui, api, { token }) {
  await api.put('/queues/orders', { objectives: { dead_share: 0 } });
  await signIn(ui, token);
  await openDialog(ui, 'orders', 'alerts');
  await ui.field('Turn off: Time to finish').check();
  await ui.field('Turn off: Dead share').check();
  await shows(ui, { 'Dead share': ['No objective', 'Turned off.'] });
  assert.deepEqual(await save(ui), { objectives: { finish_seconds: 'off', dead_share: 'off' } });

  await openDialog(ui, 'orders', 'alerts');
  await ui.field('Turn off: Dead share').uncheck();
  await shows(ui, { 'Dead share': ['Default', "Returns to the server's default, if there is one."] });
  await save(ui);
  const { objectives } = await api.get('/queues/orders');
  assert.deepEqual([objectives.finish_seconds, objectives.dead_share], [null, 0.05]);
}

export async function limitsAndDefaultsOfProtocolsAreNamed(ui, api, { token }) {
  const limits = { 'x-queue-type': 'quorum', 'x-delivery-limit': 5, 'x-max-length': 9, 'x-max-length-bytes': 4096 };
  await api.post('/definitions', { queues: [{ name: 'orders', vhost: '/', durable: true, arguments: limits }] });
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await shows(ui, {
    'Delivery limit': ['Not set', 'Limited by the AMQP argument x-delivery-limit (5)'],
    'Max messages': ['Not set', 'Limited by the AMQP argument x-max-length (9)'],
    'Max bytes': ['Not set', 'Limited by the AMQP argument x-max-length-bytes (4096)'],
  });

  await api.put('/queues/mails', { fair: true, protocols: { sqs: {} } });
  await openDialog(ui, 'mails');
  await shows(ui, { 'Fair scheduling': ['On', 'SQS default'] });
}
