// Plans, searches and exports that take several requests. They show their progress, and stop on Cancel or when the address changes.
/** @import { Body, Job, Page, Query } from '../types.js' */
import { Problem, get, getText, post, queuePath } from './api.js';
import { h } from './ui.js';
import { num } from './words.js';

export const CANCELLED = 499;
let scannedAddress = '';
/** True if the current screen needed a long scan, which is too expensive to repeat on a timer. */
export const neededScan = () => scannedAddress === location.hash;

/** `report` shows a line of progress, and throws after a cancellation. @template T @param {(report: (text: string) => void) => Promise<T>} work */
async function withProgress(work) {
  const address = location.hash, label = h('span', {});
  let isCancelled = false;
  const bar = h('p', { class: 'scan', role: 'status' }, label, ' ', h('button', { onclick: () => { isCancelled = true; } }, 'Cancel'));
  const check = () => { if (isCancelled || location.hash !== address) throw new Problem(CANCELLED, 'Cancelled. Nothing was changed.'); };
  try {
    const result = await work((text) => {
      check();
      scannedAddress = address;
      label.textContent = text;
      if (!bar.isConnected) document.body.append(bar);
    });
    check();
    return result;
  } finally {
    bar.remove();
  }
}

/** @param {Promise<any>} request @param {(text: string) => void} report */
async function finishScan(request, report) {
  let reply = await request;
  while (reply.scan) {
    report(`Counting: ${num(reply.looked_at)} scanned, ${num(reply.matched)} found so far.`);
    reply = await get(`/scans/${reply.scan}`);
  }
  return reply;
}

/** The exact plan of a job. @param {string} path @param {Body} body @returns {Promise<Job>} */
export const planOf = (path, body) => withProgress((report) => finishScan(post(path, { ...body, dry_run: true }), report));

/** A page of dead letters that is either full or the last one. @param {Query & { limit: number }} query */
export const findLetters = (query) => withProgress(async (report) => {
  /** @type {Page} */
  let page = await finishScan(get('/dead', query), report);
  while (!page.complete && page.letters.length !== page.total) {
    report(`Searching: ${num(page.looked_at)} scanned, ${num(page.letters.length)} found so far.`);
    const more = await get('/dead', { ...query, total: null, cursor: page.next, limit: query.limit - page.letters.length });
    page = { ...page, ...more, letters: [...page.letters, ...more.letters], looked_at: page.looked_at + more.looked_at };
  }
  return page.complete ? page : { ...page, next: null };
});

/** The file of `nixie export`. The last line of each page is a cursor, or the manifest. @param {string} queue @param {string} q */
export const exportFile = (queue, q) => withProgress(async (report) => {
  const pages = [];
  for (let cursor = ''; ;) {
    const text = await getText(queuePath(queue, '/export'), { q, cursor }), end = text.lastIndexOf('\n', text.length - 2) + 1;
    const { next, count } = JSON.parse(text.slice(end));
    pages.push(new Blob([text.slice(0, end)]));
    if (!next) return new Blob([text.slice(end), ...pages], { type: 'application/x-ndjson' });
    report(`Exporting: ${num(count)} so far.`);
    cursor = next;
  }
});

/** Up to `limit` audit entries, newest first. @param {Query} query @param {number} limit */
export const findAuditEntries = (query, limit) => withProgress(async (report) => {
  const entries = [];
  for (let { before } = query; ;) {
    const page = await get('/audit', { ...query, before, order: 'newest', limit: Math.min(1000, limit - entries.length) });
    entries.push(...page.entries);
    if (!page.next || entries.length >= limit) return { entries, count: entries.length, next: page.next };
    report(`Searching: ${num(entries.length)} found so far.`);
    before = page.next;
  }
});

/** @param {string} fileName @param {() => Promise<Blob>} load */
export function exportButton(fileName, load) {
  const failed = h('span', { class: 'error', role: 'alert' });
  const button = h('button', { onclick: async () => {
    button.disabled = true;
    failed.textContent = '';
    try {
      const href = URL.createObjectURL(await load());
      h('a', { href, download: fileName }).click();
      URL.revokeObjectURL(href);
    } catch (problem) {
      failed.textContent = /** @type {Error} */ (problem).message;
    }
    button.disabled = false;
  } }, 'Export');
  return [button, failed];
}
