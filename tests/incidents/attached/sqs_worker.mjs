import { createRequire } from 'node:module';
import { sqsHandler } from '../../../clients/typescript/build/esm/index.js';
import { handle } from '../programs/shop.mjs';

const { Consumer } = createRequire(import.meta.url)('sqs-consumer'); // unlike import, require searches NODE_PATH

const queueUrl = process.env.QUEUE_URL;
const consumer = Consumer.create({
  queueUrl,
  handleMessage: sqsHandler(queueUrl, async (message) => {
    await handle(JSON.parse(message.Body));
    return message;
  }),
});
consumer.on('error', console.error);
consumer.start();
process.on('SIGTERM', () => consumer.stop());
