// One queue: its state, the messages that wait, and what happens to a message here.
/** @import { Column, Finding, Message, ParkedKey, Queue, Screen } from '../../types.js' */
import { del, get, post, queuePath } from '../api.js';
import { stateOf } from '../queues.js';
import { settings, settingsDialog } from '../settings.js';
import { act, acts, bars, dialog, h, more, same, table, to, when, why, word } from '../ui.js';
import { count, num, quoted, sentence } from '../words.js';
import { closeBreakerDialog, parkDialog, parkedKeys, pauseDialog, unparkDialog } from './acts.js';

const LOOKED_AT = 500, ROWS = 50;

/** Which messages, and the time that matters for them. @type {Record<string, { label: string, status: string, is: (m: Message) => unknown, due: Column<Message> }>} */
const views = {
  ready: { label: 'Ready', status: 'pending', is: (m) => !m.retry_after && !m.available_at, due: { title: 'accepted', kind: 'time', cell: (m) => when(m.created_at) } },
  work: { label: 'In work', status: 'processing', is: () => true, due: { title: 'lease ends', kind: 'time', cell: (m) => when(m.lease_expires_at) } },
  retry: { label: 'Failed, wait for a retry', status: 'pending', is: (m) => m.retry_after, due: { title: 'next attempt', kind: 'time', cell: (m) => when(m.retry_after) } },
  scheduled: { label: 'Scheduled', status: 'pending', is: (m) => m.available_at, due: { title: 'goes out', kind: 'time', cell: (m) => when(m.available_at) } },
  parked: { label: 'Parked', status: 'parked', is: () => true, due: { title: 'accepted', kind: 'time', cell: (m) => when(m.created_at) } },
};

/** @param {Queue} q */
function said(q) {
  if (q.paused) return [`Paused by ${q.paused.by} `, when(q.paused.since), q.paused.reason && `: ${q.paused.reason}`, '. Messages are accepted, none is handed out.'];
  if (q.breaker && q.breaker.state !== 'closed') return [`The breaker is open: too many died of ${q.breaker.cause}. It tries again by itself `, when(q.breaker.until), '.'];
  if (q.no_worker_since) return [`${count(q.counts.ready, 'message')} ready, and no worker has asked for work since `, when(q.no_worker_since), '.'];
  return q.counts.processing ? `Workers take its messages: ${num(q.counts.processing)} in work.` : q.counts.ready ? 'Its workers are expected to come for its messages.' : 'No message waits for a worker.';
}

/** @param {string} path @param {string} id */
const cancelDialog = (path, id) => dialog({
  title: `Cancel message ${id}`, yes: 'Cancel the message', no: 'Back', bad: true,
  body: [h('p', {}, 'No worker gets it. It is discarded, on record, and can be brought back for 24 hours.'), why()],
  done: (f) => del(`${path}/messages/${id}`, { reason: f.reason }).then(() => null),
});
/** @param {string} path @param {string} id */
const hurryDialog = (path, id) => dialog({
  title: `Send message ${id} now`, yes: 'Send it now', no: 'Back', body: [h('p', {}, 'It does not wait for its time: the next worker gets it.'), why()],
  done: (f) => post(`${path}/messages/${id}/hurry`, { reason: f.reason }).then(() => null),
});

/** @param {ParkedKey[]} keys */
const parked = (keys) => keys.length > 0 && h('section', {}, h('h2', {}, 'Parked keys'), table({
  label: 'Parked keys', rows: keys, id: (k) => `key ${k.key}`,
  cols: [
    { title: 'key', kind: 'name', cell: (k) => k.key }, { title: 'messages', kind: 'n', cell: (k) => num(k.messages) }, { title: 'since', kind: 'time', cell: (k) => when(k.since) }, { title: 'by', cell: (k) => k.by },
    { title: 'why', kind: 'text', cell: (k) => k.reason ?? h('span', { class: 'soft' }, '–') },
    { title: 'change', kind: 'do', cell: (k) => h('a', { href: same({ do: 'unpark', id: k.key }), 'aria-label': `Unpark ${k.key}` }, 'Unpark …') },
  ],
}));

/** @type {Screen} */
export async function queue([name], query) {
  const show = Object.hasOwn(views, query.show ?? '') ? query.show : 'ready', view = views[show], path = queuePath(name);
  /** @type {[Queue, { messages: Message[] }, { findings: Finding[] }, ParkedKey[] | null, { settings: import('../../types.js').Setting[] }]} */
  const [q, first, { findings }, keys, effective] = await Promise.all([get(path), get(`${path}/messages`, { status: view.status, limit: ROWS }), get('/doctor', { queue: name }), parkedKeys(name), get(`${path}/effective`)]);
  const unparked = query.do === 'unpark' && keys?.find((k) => k.key === query.id);
  // Those of a view may stand behind others of the same status.
  const isMixed = first.messages.length === ROWS && !first.messages.every(view.is);
  const { messages } = /** @type {typeof first} */ (isMixed ? await get(`${path}/messages`, { status: view.status, limit: LOOKED_AT }) : first);
  const c = q.counts, rows = messages.filter(view.is).slice(0, ROWS), waits = show === 'retry' || show === 'scheduled';
  const numbers = /** @type {[string, number][]} */ ([['ready', c.ready], ['in work', c.processing], ['waiting', c.pending - c.ready], ['parked', c.parked], ['dead', c.dead]]);
  const doing = (/** @type {Message} */ m) => [waits && [h('a', { href: same({ do: 'hurry', id: m.id }), 'aria-label': `Send message ${m.id} now` }, 'Now …'), ' '], h('a', { href: same({ do: 'cancel', id: m.id }), 'aria-label': `Cancel message ${m.id}` }, 'Cancel …')];
  return [
    h('p', { class: 'crumbs' }, h('a', { href: to(['queues']) }, 'Queues'), q.policy.owner && h('span', {}, `owner: ${q.policy.owner}`)),
    h('h1', {}, `${name} `, h('span', { 'data-id': 'state' }, word(stateOf(q)))), h('p', { class: 'lead', 'data-id': 'said' }, said(q)),
    h('dl', { class: 'outcome' }, numbers.map(([label, n]) => h('div', { class: label === 'dead' && n ? 'bad' : '' }, h('dt', {}, label),
      h('dd', { 'data-id': label }, label === 'dead' && n ? h('a', { href: to(['causes'], { q: `queue:${quoted(name)}` }) }, num(n)) : num(n)))),
    h('div', { class: 'chart' }, h('dt', {}, 'deaths an hour'), h('dd', {}, bars(q.deaths_by_hour, { label: `Deaths an hour: ${q.deaths_by_hour.join(', ')}` })))),
    acts(stateOf(q) === 'breaker open' && act('close', 'Close the breaker …', { main: true }),
      act('pause', q.paused ? 'Resume …' : 'Pause …', { key: 'p', main: !!q.paused }), act('park', 'Park a key …', { key: 'h', off: !keys && 'The queue is deleted' }), act('settings', 'Settings …', { key: 'e' })),
    findings.length > 0 && h('ul', { class: 'warnings' }, findings.map((f) => h('li', {}, sentence(f.fact, name), ' ', h('a', { href: to(['doctor'], { queue: name }) }, f.code)))),
    parked(keys ?? []),
    h('div', { class: 'head' }, h('h2', {}, 'Messages'), more()),
    h('p', { class: 'tabs' }, Object.entries(views).map(([key, v]) => h('a', { href: same({ show: key }), 'aria-current': key === show ? 'true' : null }, v.label))),
    table({
      label: 'Messages', rows, id: (m) => m.id, empty: messages.length === LOOKED_AT ? `None of the first ${LOOKED_AT}.` : 'None.',
      cols: [
        { title: 'message', kind: 'id', cell: (m) => h('a', { href: to(['letter', m.id]) }, `${m.id}`) }, view.due,
        show === 'retry' && { title: 'failures', kind: 'n', cell: (m) => num(m.retry_count) },
        show === 'parked' && { title: 'key', cell: (m) => m.key },
        { title: 'payload', kind: 'text', cell: (m) => h('code', {}, m.payload?.slice(0, 200) ?? 'not text') },
        show === 'work' ? { title: 'worker', cell: (m) => m.worker } : show !== 'parked' && { title: 'change', kind: 'do', cell: doing },
      ],
    }),
    h('h2', {}, 'What happens to a message here'), settings(q, effective.settings),
    query.do === 'pause' && pauseDialog(q), query.do === 'settings' && settingsDialog(q), query.do === 'cancel' && cancelDialog(path, query.id), query.do === 'hurry' && hurryDialog(path, query.id),
    query.do === 'close' && closeBreakerDialog(q), query.do === 'park' && parkDialog(name), unparked && unparkDialog(name, unparked)];
}
