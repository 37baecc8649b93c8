// A CommonJS project. It also checks that the types reject mistakes, which `any` would accept.
import { lambdaBatch, PermanentError, sqsHandler, work } from 'nixie';
import type { Context, SQSHandler, SQSRecord } from 'aws-lambda';

export const typed: SQSHandler = lambdaBatch((record: SQSRecord, context: Context) => record.receiptHandle + context.awsRequestId, {
  partial: true,
});
// @ts-expect-error: a message has no such member
sqsHandler('orders', (message) => message.Missing);
// @ts-expect-error: the payload must be narrowed first
export const untyped = () => work('orders', (message) => message.json().order);

void import('nixie').then((esm) => {
  if (esm.PermanentError === PermanentError) throw new Error('only one build was loaded');
  return work('orders', () => Promise.reject(new esm.PermanentError('from the other build')));
});
