export { type BatchItem, Client, type EnqueueOptions, type Payload } from './client.js';
export { NixieError, PermanentError } from './errors.js';
export { lambdaBatch, reportAmqp, reportError, sqsBatchHandler, sqsHandler } from './hooks.js';
export type { AmqpMessage, LambdaRecord, SqsMessage } from './hooks.js';
export type { ConnectionOptions } from './options.js';
export { Reporter, type ReporterOptions } from './reporter.js';
export { type Handler, type Message, work, type WorkerOptions } from './worker.js';
