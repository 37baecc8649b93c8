// A worker for Google's Pub/Sub SDK for Node.js. ../README.md describes what it must do.
import { PubSub } from '@google-cloud/pubsub';
import { OAuth2Client } from 'google-auth-library';

const [endpoint, shop, count] = process.argv.slice(2);

const call = async (path, query) => (await fetch(`${shop}${path}?${new URLSearchParams(query)}`)).ok;

async function bill(message) {
  if (await call('/bill', { order: message.data, attempt: message.deliveryAttempt, city: message.attributes.city })) message.ack();
  else message.nack();
}

async function ship(message) {
  if (!(await call('/ship', { order: message.data, key: message.orderingKey }))) return message.nack();
  await message.ackWithResponse();
  await call('/confirmed', { order: message.data });
}

const options = { projectId: 'shop' };
if (process.env.TOKEN) {
  const authClient = new OAuth2Client();
  authClient.setCredentials({ access_token: process.env.TOKEN });
  Object.assign(options, { apiEndpoint: endpoint, emulatorMode: false, authClient });
}
const pubsub = new PubSub(options);

const [orders] = await pubsub.createTopic('orders');
const [dead] = await pubsub.createTopic('dead');
const [billing] = await orders.createSubscription('billing', { deadLetterPolicy: { deadLetterTopic: dead.name, maxDeliveryAttempts: 5 } });
const [shipping] = await orders.createSubscription('shipping', { enableMessageOrdering: true, enableExactlyOnceDelivery: true });

const publisher = pubsub.topic('orders', { messageOrdering: true });
const publish = (n) =>
  publisher.publishMessage({ data: Buffer.from(`${n}`), attributes: { city: 'Zürich' }, orderingKey: `customer-${n % 3}` });
await Promise.all(Array.from({ length: Number(count) }, (_, i) => publish(i + 1)));
billing.on('message', bill);
shipping.on('message', ship);
