// What needs a person now, in words; then one row a queue.
/** @import { Finding, Group, Job, Part, Queue, Screen } from '../../types.js' */
import { get, now } from '../api.js';
import { stateOf } from '../queues.js';
import { bars, h, hand, more, same, since, table, to, when, word } from '../ui.js';
import { clock, count, num, quoted, relative, sentence, span } from '../words.js';

const ROWS = 25, MANY = 200, NEEDS = 12, DAY = 86400;
/** @typedef {{ id: string, bad?: boolean, text: Part, more?: Part, go: string, label: string }} Need */

/** @param {Group} g @returns {Need} */
function ofCause(g) {
  const name = g.error_class ?? g.reason, only = g.versions.length === 1 ? `All on worker version ${g.versions[0].version}. ` : '';
  return {
    id: g.key, bad: g.last_hour > 9, go: to(['cause', g.key]), label: 'See the cause',
    text: [h('b', {}, g.queue), `: ${count(g.last_hour, 'letter')} died of `, h('b', {}, name), g.regressed_at ? ' in the last hour.' : ` since ${clock(g.first_seen)}.`],
    more: g.regressed_at ? `It is back since ${clock(g.regressed_at)}, after ${span(g.quiet_seconds ?? 0)} of quiet.` : `${only}Nobody has taken it.`,
  };
}
/** @param {Queue} q @returns {Need[]} */
function ofQueue(q) {
  /** @type {Need[]} */
  const list = [], name = h('b', {}, q.queue);
  if (q.no_worker_since && since(q.no_worker_since) > 600) {
    list.push({
      id: `idle ${q.queue}`, bad: true, go: to(['queue', q.queue]), label: 'See the queue',
      text: [name, `: ${count(q.counts.ready, 'message')} ready, and no worker has come for ${span(since(q.no_worker_since))}.`], more: 'Are its workers running?',
    });
  }
  if (q.soonest_expiry && since(q.soonest_expiry) > -DAY) {
    list.push({
      id: `expiry ${q.queue}`, go: to(['letters'], { q: `queue:${quoted(q.queue)} expires:<24h` }), label: 'See the letters',
      text: [name.cloneNode(true), `: the first dead letter is discarded ${relative(q.soonest_expiry)}.`], more: 'Its retention ends. Redrive it, or keep it longer.',
    });
  }
  return list;
}
/** @param {Job} j @returns {Need} */
const ofJob = (j) => ({
  id: `job ${j.id}`, go: to(['redrive', j.id]), label: 'Go on, or cancel',
  text: [h('b', {}, j.queue), `: redrive ${j.id} has stopped.`], more: j.stop_reason && sentence(j.stop_reason),
});
/** Of the server itself: its disk, its clock. @param {Finding} f @returns {Need} */
const ofServer = (f) => ({ id: f.code, bad: true, text: sentence(f.fact), go: to(['doctor']), label: 'See the finding' });

/** @type {Screen} */
export async function overview(_, { sort = 'dead', rows: many }) {
  const hour = new Date(now() - 3600000).toISOString().slice(0, 19);
  const [{ queues, total }, trouble, causes, { redrives }, { findings }] = await Promise.all([
    get('/queues', { sort: sort === 'ready' ? 'ready' : 'dead', limit: many ? MANY : ROWS, policy: 'no' }), get('/queues', { sort: 'trouble', limit: NEEDS, policy: 'no' }),
    get('/groups', { q: `state:open count:>=1 seen:>=${hour}Z`, sort: 'last_hour', limit: NEEDS }), get('/redrives'), get('/doctor', { limit: 1 })]);
  if (!total) return firstSteps();
  /** @type {Need[]} */
  const needs = [...causes.groups.map(ofCause), ...trouble.queues.flatMap(ofQueue), ...redrives.filter((/** @type {Job} */ j) => j.state === 'stopped').map(ofJob),
    ...findings.filter((/** @type {Finding} */ f) => !f.queue && f.severity === 'critical').map(ofServer)].sort((a, b) => Number(!!b.bad) - Number(!!a.bad));
  const rows = /** @type {Queue[]} */ (queues), n = needs.length + causes.total - causes.groups.length;
  return [
    h('h1', {}, n ? `${count(n, 'thing needs', 'things need')} a person` : 'Nothing needs a person'),
    needs.length
      ? h('ul', { class: 'needs' }, needs.slice(0, NEEDS).map((n) => h('li', { class: n.bad ? 'bad' : '', 'data-id': n.id }, hand(), h('p', {}, n.text, ' ', h('small', {}, n.more)), h('a', { href: n.go }, n.label))))
      : h('p', { class: 'lead' }, 'No cause is open, every queue with messages has workers, and no letter is near the end of its retention.'),
    n > NEEDS && h('p', {}, h('a', { href: to(['causes'], { q: 'state:open' }) }, `${num(n - NEEDS)} more`)),
    h('div', { class: 'head' }, h('h2', {}, 'Queues'), more()),
    table({ label: 'Queues', rows, id: (q) => q.queue, sort, cols: [
      { title: 'queue', kind: 'name', cell: (q) => h('a', { href: to(['queue', q.queue]) }, q.queue) },
      { title: 'state', kind: 'state', cell: (q) => word(stateOf(q)) },
      { title: 'ready', kind: 'n', sort: 'ready', cell: (q) => num(q.counts.ready) },
      { title: 'in work', kind: 'n', cell: (q) => num(q.counts.processing) },
      { title: 'waiting', kind: 'n', cell: (q) => num(q.counts.pending - q.counts.ready + q.counts.parked) },
      { title: 'dead', kind: 'n', sort: 'dead', cell: (q) => (q.dead_letters ? h('a', { class: 'dead', href: to(['causes'], { q: `queue:${quoted(q.queue)}` }) }, num(q.dead_letters)) : '0') },
      { title: 'deaths an hour', kind: 'chart', cell: (q) => bars(q.deaths_by_hour, { label: `Deaths an hour in the last 24 hours: ${q.deaths_by_hour.join(', ')}` }) },
      { title: 'oldest', kind: 'time', cell: (q) => when(q.oldest_death) },
    ] }),
    total > rows.length && h('p', { class: 'pages' }, !many && h('a', { href: same({ rows: MANY }) }, `The first ${num(Math.min(total, MANY))}`), h('a', { href: to(['queues']) }, `All ${num(total)} queues`))];
}

const firstSteps = () => [h('h1', {}, 'No queue yet'), h('p', { class: 'lead' }, 'A queue is there as soon as a message is sent to it:'),
  h('pre', {}, "nixie enqueue emails '{\"to\": \"a@b.c\"}'\nnixie work emails -- cat"), h('p', {}, 'Clients of RabbitMQ and Amazon SQS can connect as they are.')];
