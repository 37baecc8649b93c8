// Managing queues.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

export async function createSendEmptyDelete(ui) {
  await ui.open('');
  await ui.lacks(/Sign out/, 'body');
  await ui.press('Create queue');
  await ui.fill('Name', '..');
  await ui.confirm('Create');
  await ui.press('Send a message');
  await ui.fill('Payload', 'hello');
  await ui.confirm('Send');
  await ui.sees(/Pending.*hello/);
  await ui.open('queues?do=create');
  await ui.fill('Name', '..');
  await ui.submit('Create');
  await ui.sees(/already exists/, 'dialog');
  await ui.open('queue/..');
  await ui.sees(/Ready 1.*Traffic.*Enqueued 1.*Backlog.*Age/);
  await ui.press('Empty');
  await ui.confirm('Discard 1 message');
  await ui.sees(/Done 1 discarded/);
  await ui.open('queue/..?do=delete');
  await ui.fill('Queue name', '..');
  await ui.confirm('Delete the queue');
  await ui.sees(/^0 queues/);
}

export async function waitingMessages(ui, api) {
  await api.enqueue('mails', 600, (i) => ({ payload: `mail-${i}.`, key: i < 2 ? 'a/b & c' : null }));
  await api.enqueue('mails', 2, { payload: 'newsletter', delay_seconds: 3600 });
  await ui.open('queue/mails');
  await ui.follow('Next page');
  await ui.sees(/^26 mail-25\./, 'tbody');
  await ui.search('#q', 'mail-599');
  await ui.sees(/^600 mail-599/, 'tbody');
  await ui.open('queue/mails?show=scheduled');
  await ui.follow('Cancel 601');
  await ui.confirm('Cancel the message');
  await ui.follow('Deliver now 602');
  await ui.confirm('Deliver now');
  await ui.press('Park a key');
  await ui.fill('Key', 'a/b & c');
  await ui.confirm('Park');
  await ui.sees(/Ready 599 In progress 0 Scheduled 0 Blocked 2/);
  await ui.follow('Unpark a/b & c');
  await ui.confirm('Unpark 2 messages');
  await ui.sees(/Ready 601/);
}

export async function settingsKeepOtherChanges(ui, api) {
  const alerts = [{ kind: 'breaker_opened', url: 'https://pager.invalid/', secret: 'secret' }];
  await api.put('/queues/orders', { max_retries: 250, max_deliveries: 2, alerts });
  await api.put('/policies/limits', { pattern: 'orders', definition: { 'max-length': 9 } });
  await ui.open('queue/orders');
  await ui.page.getByText('Origin of each setting').click();
  await ui.sees(/Up to 2 attempts.*max_ready_messages = 9 pattern policy limits/);
  await ui.press('Settings');
  await ui.fill('Lease', '0');
  await ui.sees(/lease_seconds: must/, '.dialog-footer');
  await ui.fill('Lease', '60');
  const { policy } = await api.patch('/queues/orders', { retention: { dead_seconds: 864000 } });
  await ui.submit('Save');
  await ui.sees(/Someone else made these changes.*864000/, 'dialog');
  await ui.field('Apply my changes').check();
  await ui.confirm('Save');
  assert.deepEqual((await api.get('/queues/orders')).policy, { ...policy, lease_seconds: 60 });
  await api.put('/vhosts/shop');
  await ui.open('activity');
  await ui.sees(/Vhost changed · shop.*Settings changed.*lease_seconds: 300 -> 60/);
}

export async function routeThroughTheDefaultExchange(ui, api) {
  const route = { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'dlq' };
  await api.post('/definitions', {
    vhosts: [{ name: 'shop' }],
    queues: [{ name: 'orders', vhost: 'shop', durable: true, arguments: route }],
  });
  await ui.open(`queue/${encodeURIComponent('//shop/orders')}`);
  await ui.sees(/Default exchange Queue \/\/shop\/dlq/, '.flow');
}

export async function closeTheBreaker(ui, api) {
  const { cause } = await api.deadLetters('orders');
  await api.put('/queues/orders', { breaker: { min_outcomes: 1, open_seconds: 3600 } });
  await api.enqueue('orders');
  await api.fail('orders', 1, { permanent: false });
  await ui.open(`cause/${cause}?do=redrive`);
  await ui.sees(/circuit breaker of orders is open/, 'dialog');
  await ui.open('queue/orders');
  await ui.press('Close the breaker');
  await ui.confirm('Close the breaker');
  assert.equal((await api.get('/queues/orders')).breaker.state, 'closed');
}

export async function longListsAreComplete(ui, api) {
  await api.post('/definitions', { queues: Array.from({ length: 105 }, (_, i) => ({ name: `q${i}`, vhost: '/', durable: true })) });
  await ui.open('doctor');
  await ui.sees(/Doctor: 2 findings/);
  await ui.sees(/105 queues \(q0, q1, q2, …\): the queue has no alert and no owner/);
  const check = ui.page.locator('section', { hasText: 'No owner and no alerts' });
  await check.getByText('Show all 105').click();
  await check.getByText('Open the setting').last().click();
  await ui.sees(/Settings of q104/, 'dialog');
  await ui.page.locator('#owner:focus').waitFor();

  for (let i = 0; i < 21; i++) await Promise.all(Array.from({ length: 50 }, () => api.post('/queues/q0/pause')));
  await ui.open('activity?queue=q0');
  const { entries } = JSON.parse(readFileSync(await ui.download(ui.button('Export'))));
  assert.equal(entries.filter(({ action }) => action === 'queue_paused').length, 1050);
}

export async function settingsKeepThePushEndpoint(ui, api) {
  const { policy } = await api.put('/queues/hooks', {
    push: { url: 'https://shop.invalid/old', headers: { Authorization: 'secret' }, timeout_seconds: 7 },
  });
  await ui.open('queue/hooks?do=settings');
  await ui.fill('Push to URL', 'https://shop.invalid/new');
  await ui.confirm('Save');
  await ui.sees(/Pushed to https:..shop.invalid.new/);
  assert.deepEqual((await api.get('/queues/hooks')).policy.push, { ...policy.push, url: 'https://shop.invalid/new' });
}

export async function pubsubSubscription(ui, api) {
  const [topic, dead, billing] = ['topics/orders', 'topics/failed', 'subscriptions/billing'].map((name) => `projects/shop/${name}`);
  await api.put(`/v1/${topic}`);
  await api.put(`/v1/${dead}`);
  await api.put('/v1/projects/shop/subscriptions/review', { topic: dead });
  await api.put(`/v1/${billing}`, {
    topic,
    filter: 'attributes.kind = "<b>"',
    deadLetterPolicy: { deadLetterTopic: dead, maxDeliveryAttempts: 1 },
  });
  await api.post(`/v1/${topic}:publish`, { messages: [{ data: btoa('hello'), attributes: { kind: '<b>' } }] });
  const pull = async (name) => (await api.post(`/v1/${name}:pull`, { maxMessages: 1 })).receivedMessages[0];
  const nack = (name, { ackId }) => api.post(`/v1/${name}:modifyAckDeadline`, { ackIds: [ackId], ackDeadlineSeconds: 0 });
  const first = await pull(billing);
  await nack(billing, first);
  const letter = await pull('projects/shop/subscriptions/review');

  await ui.open(`queue/${encodeURIComponent('//shop/billing')}`);
  await ui.sees(/Dead-letter topic \/\/shop\/failed Queue \/\/shop\/review/);
  await ui.sees(new RegExp(`Pub/Sub name ${billing} Topic //shop/orders Filter attributes.kind = "<b>".*Ack deadline 10 s`));
  await ui.follow('//shop/orders');
  await ui.sees(/1 binding.*billing Any attributes.kind = "<b>"/);
  await ui.open(`queue/${encodeURIComponent('//shop/review')}`);
  await ui.sees(/Retry delays None for the first 20, then 1 s, 2 s/);
  await ui.open(`letter/${first.message.messageId}`);
  await ui.sees(new RegExp(`Pub/Sub message ID ${letter.message.messageId}.*Source subscription billing Source project shop`));
  await ui.sees(/Enqueued in \/\/shop\/billing/);
  await ui.sees(/kind.*<b>/);
}
