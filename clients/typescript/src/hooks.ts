// Hooks for consumers of other protocols. The parameter types name only the members that a hook reads, so no framework is imported.
import { createHash } from 'node:crypto';
import { checkHandler, processId, refuseGenerator } from './process.js';
import { Reporter } from './reporter.js';

const shared = new Reporter();

export interface SqsMessage {
  MessageId?: string | undefined;
  Body?: string | undefined;
}

export interface LambdaRecord {
  messageId: string;
  eventSourceARN: string;
  body: string;
}

export interface AmqpMessage {
  content?: unknown;
  properties: { messageId?: unknown; headers?: Record<string, unknown> | undefined };
}

/** Reports the error of a message with the given ID. Never rejects. */
export function reportError(queue: string, messageId: string | number | undefined, error: unknown, reporter = shared): Promise<void> {
  return reporter.report(queue, messageId, error);
}

/** Returns the name in a queue URL, or the argument if it is a name. */
function sqsQueueName(queue: string): string {
  const name = /^https?:\/\/.*\/([^/]+)\/?$/.exec(queue)?.[1];
  try {
    return name === undefined ? queue : decodeURIComponent(name);
  } catch {
    return queue;
  }
}

/** Wraps `handleMessage` of sqs-consumer. An error is reported and then rethrown. `queue` is the queue's URL or name. */
export function sqsHandler<M extends SqsMessage, R>(
  queue: string,
  handler: (message: M) => R | Promise<R>,
  reporter = shared,
): (message: M) => Promise<R> {
  return async function (this: unknown, message) {
    try {
      return await handler.call(this, message);
    } catch (error) {
      await reporter.report(sqsQueueName(queue), message.MessageId, error);
      throw error;
    }
  };
}

/** Wraps `handleMessageBatch` of sqs-consumer. An error fails the whole batch, so it is reported for each message and then rethrown. */
export function sqsBatchHandler<M extends SqsMessage, R>(
  queue: string,
  handler: (messages: M[]) => R | Promise<R>,
  reporter = shared,
): (messages: M[]) => Promise<R> {
  return async function (this: unknown, messages) {
    const ids = messages.map((message) => message.MessageId); // the handler may consume the array
    try {
      return await handler.call(this, messages);
    } catch (error) {
      await Promise.all(ids.map((id) => reporter.report(sqsQueueName(queue), id, error)));
      throw error;
    }
  };
}

function digestOf(content: unknown): string | undefined {
  return content instanceof Uint8Array ? `sha256:${createHash('sha256').update(content).digest('hex')}` : undefined;
}

/** Reports the error of an amqplib message. Call it before `nack` or `reject`. Never rejects. */
export function reportAmqp(queue: string, message: AmqpMessage | null, error: unknown, reporter = shared): Promise<void> {
  const text = (value: unknown): string | undefined => (typeof value === 'string' || typeof value === 'number' ? String(value) : undefined);
  const { messageId, headers } = message?.properties ?? {};
  const id = text(messageId || headers?.['x-nixie-id']) ?? digestOf(message?.content);
  return reporter.report(queue, id, error, text(headers?.['x-nixie-lease']));
}

/** Returns AMQP client properties that identify this process, with the same worker name and version as the reports. */
export function amqpProperties(reporter = shared): Record<string, string> {
  const { name, version } = reporter.identity;
  return { connection_name: name, 'x-nixie-process': processId, ...(version && { 'x-nixie-version': version }) };
}

export interface LambdaOptions {
  /** Whether the event source mapping has `ReportBatchItemFailures`. Without it, Lambda deletes every record unless the handler throws. */
  partial: boolean;
  reporter?: Reporter | undefined;
}

/**
 * Returns a Lambda handler for an SQS event source. It calls `handler` for one record after the other, and logs and reports those that
 * throw. With `partial`, it then returns them, and otherwise it throws the first error. In a FIFO queue, the records after a failure stay
 * unprocessed.
 */
export function lambdaBatch<R extends LambdaRecord, C>(
  handler: (record: R, context: C) => unknown,
  options: LambdaOptions,
): (event: { Records: R[] }, context: C) => Promise<{ batchItemFailures: { itemIdentifier: string }[] }> {
  checkHandler(handler);
  const { partial, reporter = shared } = Object(options) as Partial<LambdaOptions>;
  if (typeof partial !== 'boolean') {
    throw new TypeError('lambdaBatch needs { partial: true } if the event source mapping has ReportBatchItemFailures, or else false');
  }
  return async ({ Records }, context) => {
    const batchItemFailures: { itemIdentifier: string }[] = [];
    const errors: unknown[] = [];
    for (const record of Records) {
      const { messageId, eventSourceARN: arn } = record;
      const queue = arn.slice(arn.lastIndexOf(':') + 1);
      if (batchItemFailures.length > 0 && queue.endsWith('.fifo')) {
        batchItemFailures.push({ itemIdentifier: messageId });
        continue;
      }
      try {
        refuseGenerator(await handler(record, context));
      } catch (error) {
        errors.push(error);
        console.error(`message ${messageId} failed:`, error);
        batchItemFailures.push({ itemIdentifier: messageId });
        await reporter.report(queue, messageId, error);
      }
    }
    if (errors.length > 0 && !partial) throw errors[0];
    return { batchItemFailures };
  };
}
