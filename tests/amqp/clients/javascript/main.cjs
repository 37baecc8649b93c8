// Node.js consumers, whose packages are in NODE_PATH. ../README.md describes what they must do.
const [client, port] = process.argv.slice(2);
const url = `amqp://guest:guest@127.0.0.1:${port}`;

async function amqplib() {
  const setup = async (model) => {
    const channel = await model.createChannel();
    await channel.consume('orders', (message) => channel.ack(message));
  };
  const connection = await require('amqplib').connect(url, { recovery: { setup } });
  connection.on('error', console.error);
}

async function cloudamqp() {
  const session = await require('@cloudamqp/amqp-client').AMQPSession.connect(url);
  const queue = await session.queue('orders');
  await queue.subscribe(() => {});
}

async function nestjs() {
  const { ServerRMQ } = require('@nestjs/microservices');
  const server = new ServerRMQ({ urls: [url], queue: 'orders', noAck: false });
  server.addHandler('bill', async (_, context) => context.getChannelRef().ack(context.getMessage()), true);
  await server.listen(() => {});
}

async function rascal() {
  const { BrokerAsPromised, withDefaultConfig } = require('rascal');
  const vhost = { connection: { url }, queues: ['orders'], subscriptions: { orders: { queue: 'orders' } } };
  const broker = await BrokerAsPromised.create(withDefaultConfig({ vhosts: { '/': vhost } }));
  broker.on('error', console.error);
  const subscription = await broker.subscribe('orders');
  subscription.on('message', (_message, _content, acknowledge) => acknowledge()).on('error', console.error);
}

({ amqplib, cloudamqp, nestjs, rascal })[client]();
