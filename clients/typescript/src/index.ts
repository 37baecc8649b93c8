export {
  type BatchItem,
  Client,
  type EnqueueOptions,
  type EnqueueResult,
  type MessageState,
  type OutcomeOptions,
  type Payload,
} from './client.js';
export { MessageNotFoundError, NixieError, PermanentError, Postpone } from './errors.js';
export { amqpProperties, lambdaBatch, reportAmqp, reportError, sqsBatchHandler, sqsHandler } from './hooks.js';
export type { AmqpMessage, LambdaOptions, LambdaRecord, SqsMessage } from './hooks.js';
export { createMessage, type Message } from './message.js';
export type { ConnectionOptions } from './options.js';
export { Reporter, type ReporterOptions } from './reporter.js';
export type { MessageOutcome } from './uids.js';
export { type Handler, type Middleware, work, type WorkerOptions } from './worker.js';
