// A program for Microsoft's Service Bus SDK for Node.js. ../README.md describes what it must do.
import { ServiceBusAdministrationClient, ServiceBusClient } from '@azure/service-bus';

const [mode, connectionString, shop, adminConnectionString] = process.argv.slice(2);
const noRenewal = { maxAutoLockRenewalDurationInMs: 0 };

const connect = (text, maxRetries) => new ServiceBusClient(text, { retryOptions: { maxRetries, retryDelayInMs: 50 } });
const call = async (path, query) => (await fetch(`${shop}${path}?${new URLSearchParams(query)}`)).ok;
const report = (...values) => console.log(['>', ...values].join(' '));
const bodies = (messages) => messages.map((message) => message.body);
const names = (entities) => entities.map((entity) => entity.name);
const errorOf = (promise) => promise.then(() => 'none', (error) => error.code);

async function receive(receiver, count) {
  const messages = [];
  while (messages.length < count) messages.push(...(await receiver.receiveMessages(count - messages.length)));
  return messages;
}

async function work() {
  const client = connect(connectionString, 1000);
  const sender = client.createSender('orders');
  await sender.sendMessages(Array.from({ length: 12 }, (_, i) => ({ body: i + 1 })));
  await sender.close();
  client.createReceiver('orders').subscribe({
    async processMessage(message) {
      if (!(await call('/bill', { order: message.body, attempt: message.deliveryCount + 1 }))) throw new Error('billing failed');
    },
    processError: async ({ error }) => console.log(error.message),
  });
}

function receiveWithDefaults() {
  new ServiceBusClient(connectionString).createReceiver('orders').subscribe({
    processMessage: async () => {},
    processError: async ({ error }) => console.log(error.message),
  });
}

async function list(entities) {
  const all = [];
  for await (const entity of entities) all.push(entity);
  return all;
}

async function createEntities(admin) {
  const queue = await admin.createQueue('tour', { lockDuration: 'PT5M', maxDeliveryCount: 3 });
  await admin.updateQueue({ ...queue, maxDeliveryCount: 5 });
  report('updated queue:', (await admin.getQueue('tour')).maxDeliveryCount);
  await admin.createQueue('tour').catch((error) => report('existing queue:', error.statusCode));
  await admin.createQueue('carts', { requiresSession: true });
  await admin.createTopic('events');
  await admin.createSubscription('events', 'all');
  const filter = { sqlExpression: 'amount > @limit', sqlParameters: { '@limit': 100 } };
  const action = { sqlExpression: "SET lane = 'express'" };
  await admin.createSubscription('events', 'large', { defaultRuleOptions: { name: 'large', filter, action } });
  await admin.createRule('events', 'large', 'vip', { subject: 'vip' });
  const rules = await list(admin.listRules('events', 'large'));
  report('rules:', ...names(rules));
  report('rule:', rules[0].filter.sqlExpression, rules[0].filter.sqlParameters['@limit']);
}

async function inspectEntities(admin) {
  report('active messages:', (await admin.getQueueRuntimeProperties('carts')).activeMessageCount);
  report('queues:', ...names(await list(admin.listQueues())));
  await admin.deleteQueue('carts');
  report('queues after delete:', ...names(await list(admin.listQueues())));
}

async function sendAndPeek(client) {
  const sender = client.createSender('tour');
  const receiver = client.createReceiver('tour');
  const batch = await sender.createMessageBatch();
  for (const body of 'abcd') batch.tryAddMessage({ body, applicationProperties: { city: 'Zürich' } });
  await sender.sendMessages(batch);
  const numbers = await sender.scheduleMessages({ body: 'later' }, new Date(Date.now() + 3600_000));
  const peeked = await receiver.peekMessages(10);
  report('peek:', ...bodies(peeked));
  await sender.cancelScheduledMessages(numbers);
  report('peek after cancel:', ...bodies(await receiver.peekMessages(10, { fromSequenceNumber: peeked[0].sequenceNumber })));
}

async function settle(client) {
  const receiver = client.createReceiver('tour', noRenewal);
  const [a, b, c] = await receive(receiver, 3);
  report('received:', a.body, a.applicationProperties.city, a.deliveryCount + 1);
  const lockedUntil = a.lockedUntilUtc;
  await call('/wait', { seconds: 60 });
  report('renewed by:', ((await receiver.renewMessageLock(a)) - lockedUntil) / 1000);
  await receiver.deferMessage(a);
  const [deferred] = await receiver.receiveDeferredMessages(a.sequenceNumber);
  await receiver.completeMessage(deferred);
  report('deferred:', deferred.body);
  await receiver.deadLetterMessage(b, { deadLetterReason: 'Invalid', deadLetterErrorDescription: 'no such city' });
  const letters = client.createReceiver('tour', { subQueueType: 'deadLetter' });
  const [letter] = await receive(letters, 1);
  await letters.completeMessage(letter);
  report('dead letter:', letter.body, letter.deadLetterReason, letter.deadLetterErrorDescription);
  await call('/wait', { seconds: 300 });
  report('expired lock:', await errorOf(receiver.completeMessage(c)));
  report('deleted:', ...bodies(await receive(client.createReceiver('tour', { receiveMode: 'receiveAndDelete' }), 2)));
}

async function sessions(client) {
  const sender = client.createSender('carts');
  for (const [body, sessionId] of [['x', 'ann'], ['y', 'bob'], ['z', 'ann']]) await sender.sendMessages({ body, sessionId });
  const receiver = await client.acceptNextSession('carts', noRenewal);
  const messages = await receive(receiver, 2);
  for (const message of messages) await receiver.completeMessage(message);
  await receiver.renewSessionLock();
  await receiver.setSessionState('paid');
  report('session:', receiver.sessionId, ...bodies(messages));
  await receiver.close();
  report('session state:', await (await client.acceptSession('carts', 'ann', noRenewal)).getSessionState());
}

async function topics(client) {
  await client.createSender('events').sendMessages([50, 500].map((amount) => ({ body: amount, applicationProperties: { amount } })));
  report('subscription all:', ...bodies(await receive(client.createReceiver('events', 'all', noRenewal), 2)));
  const [large] = await receive(client.createReceiver('events', 'large', noRenewal), 1);
  report('subscription large:', large.body, large.applicationProperties.lane);
}

async function tour() {
  const client = connect(connectionString, 0);
  const admin = new ServiceBusAdministrationClient(adminConnectionString);
  await createEntities(admin);
  await sessions(client);
  await topics(client);
  await inspectEntities(admin);
  await sendAndPeek(client);
  await settle(client);
  report('missing entity:', await errorOf(client.createSender('missing').sendMessages({ body: 'x' })));
  const stranger = connect(connectionString.replace('=secret', '=wrong'), 0);
  report('bad key:', await errorOf(stranger.createSender('tour').sendMessages({ body: 'x' })));
  report('done');
}

await { work, receive: receiveWithDefaults, tour }[mode]();
