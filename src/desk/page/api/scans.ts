// Reads that take several requests, because the server bounds the work of each.
import { count, number } from '../lib/format';
import { member, parseTree } from '../lib/json';
import { decodedText } from '../lib/payload';
import { get, getText, request, type Params, type Task } from './client';
import type { Message, Plan, Reply, Schema } from './types';

/** Payload bytes per message in lists. The server omits a decoded value that is longer. */
const PREVIEW_BYTES = 2048;

/** Like `get`, but each `decoded.value` is text, which preserves the digits of its numbers. */
export async function getMessages<P extends '/dead' | '/queues/{queue}/messages' | '/messages/{id}'>(path: P, params: Params, task?: Task) {
  const text = await getText(path, params, task);
  const reply = JSON.parse(text);
  const tree = text.includes('"decoded"') ? parseTree(text) : undefined;
  const nodes = (member(tree, 'letters') ?? member(tree, 'messages'))?.children ?? [tree];
  for (const [index, { decoded }] of ((reply.letters ?? reply.messages ?? [reply]) as Message[]).entries())
    if (decoded) decoded.value = decodedText(nodes[index]);
  return reply as Reply<P>;
}

const searching = (scanned: number, found: number) => `Searching: ${count(scanned, 'message')} scanned, ${number(found)} found so far.`;

/** Returns a page of dead letters that is either full or the last. */
export async function findLetters(params: Params, limit: number, task: Task) {
  const letters: Message[] = [];
  for (let cursor = params.cursor, scanned = 0, unjudged = 0; ;) {
    const page = await getMessages('/dead', { preview: PREVIEW_BYTES, ...params, cursor, limit: limit - letters.length }, task);
    letters.push(...page.letters);
    unjudged += page.unjudged ?? 0;
    if (!page.next || letters.length === limit) return { letters, next: page.next, unjudged };
    cursor = page.next;
    scanned += page.looked_at;
    task.progress(searching(scanned, letters.length));
  }
}

/** Returns a page of a queue's messages that is either full or the last. */
export async function findMessages(params: Params, limit: number, task: Task) {
  const messages: Message[] = [];
  for (let after = params.after, scanned = 0, unjudged = 0; ;) {
    const page = await getMessages(
      '/queues/{queue}/messages',
      { ...params, preview: PREVIEW_BYTES, after, limit: limit + 1 - messages.length },
      task,
    );
    messages.push(...page.messages);
    unjudged += page.unjudged ?? 0;
    if (messages.length > limit) return { messages: messages.slice(0, limit), next: messages[limit - 1].id, unjudged };
    if (!page.next) return { messages, next: null, unjudged };
    after = page.next;
    scanned += page.looked_at ?? 0;
    task.progress(searching(scanned, messages.length));
  }
}

/** Returns up to `limit` audit entries, newest first. */
export async function findAuditEntries(params: Params, limit: number, task: Task) {
  const entries: Schema['AuditEntry'][] = [];
  for (let before = params.before; ;) {
    const page = await get('/audit', { ...params, before, order: 'newest', limit: Math.min(1000, limit - entries.length) }, task);
    entries.push(...page.entries);
    if (!page.next || entries.length >= limit) return { entries, count: entries.length, next: page.next };
    before = page.next;
    task.progress(`Searching: ${number(entries.length)} found so far.`);
  }
}

/** Builds the file of `nixie export`. The last line of each page is a cursor or the manifest. */
export async function exportLetters(queue: string, q: string, task: Task) {
  const pages: Blob[] = [];
  for (let cursor = ''; ;) {
    const text = await getText('/queues/{queue}/export', { queue, q, cursor }, task);
    const lastLine = text.lastIndexOf('\n', text.length - 2) + 1;
    const trailer = JSON.parse(text.slice(lastLine));
    pages.push(new Blob([text.slice(0, lastLine)]));
    if (!trailer.next) {
      const blob = new Blob([text.slice(lastLine), ...pages], { type: 'application/x-ndjson' });
      return { blob, omitted: trailer.damaged ? count(trailer.damaged, 'damaged letter') : undefined };
    }
    cursor = trailer.next;
    task.progress(`Exporting: ${number(trailer.count)} so far.`);
  }
}

type JobPath = '/redrives' | '/discards' | '/queues/{queue}/cancel';

export const planJob = (path: JobPath, body: object, task: Task, params?: Params) =>
  request('post', path, params, { body: { ...body, dry_run: true }, task }) as Promise<Plan>;

/** Starts a job that affects no more than the plan counted. */
export function startJob(path: JobPath, plan: Plan, body: object, idempotencyKey: string, params?: Params) {
  const limits = { fence: plan.fence, ages_from_ms: plan.ages_from_ms, max_count: plan.max_count };
  return request('post', path, params, { body: { ...body, ...limits }, idempotencyKey }) as Promise<Schema['Job']>;
}
