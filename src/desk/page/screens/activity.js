// Who did what, and why.
/** @import { Entry, Screen } from '../../types.js' */
import { exportButton, findAuditEntries } from '../scans.js';
import { h, here, more, same, table, to, when } from '../ui.js';

/** @type {Record<string, string>} */
const deeds = {
  queue_paused: 'paused', queue_resumed: 'resumed', queue_created: 'created', queue_changed: 'changed the settings of', queue_deleted: 'deleted', group: 'marked the cause',
  edit: 'edited letter', discard: 'discarded', undiscard: 'brought back', replay: 'sent again', import: 'imported letters into', cancel: 'cancelled', hurry: 'hurried',
  key_parked: 'parked a key of', key_unparked: 'unparked a key of',
  policy_changed: 'changed the policy', policy_deleted: 'deleted the policy', vhost_changed: 'changed the vhost',
  leader_changed: 'had another node lead',
  token_created: 'created a token', token_revoked: 'revoked a token',
};
/** @type {Record<string, string>} */
const topicDeeds = { topic_created: 'created', topic_deleted: 'deleted', subscribed: 'subscribed to', unsubscribed: 'unsubscribed from' };
/** @param {Entry} e */
function deed(e) {
  const target = e.target ?? '';
  if (['backup', 'restore', 'salvage'].includes(e.action)) return [e.action, `: ${e.result}`];
  if (e.action in topicDeeds) return [`${topicDeeds[e.action]} the topic ${e.scope}`];
  if (e.action.startsWith('job')) {
    // Only its first entry says of what kind it is.
    const kind = e.action !== 'job_created' ? 'job' : e.result?.startsWith('redrive') ? 'redrive' : 'discard';
    const job = h('a', { href: to([kind, target]) }, `job ${target}`);
    return e.action === 'job_created' ? ['began a ', e.result, ': ', job] : [job, e.result && `: ${e.result}`];
  }
  const thing = e.action === 'group' ? h('a', { href: to(['cause', target]) }, target) : /^\d+$/.test(target) ? h('a', { href: to(['letter', target]) }, target)
    : e.queue ? h('a', { href: to(['queue', e.queue]) }, e.queue) : target;
  return [deeds[e.action] ?? e.action, ' ', thing, e.result && `: ${e.result}`];
}

/** @type {Screen} */
export async function activity(_, { queue, actor, after }) {
  const { entries, next } = await findAuditEntries({ queue, actor, before: after }, 50);
  const only = [queue && ['queue', queue], actor && ['actor', actor]].filter(Boolean);
  return [
    h('h1', {}, 'Who did what, and why'),
    h('p', { class: 'lead soft' }, only.length ? only.map(([k, v]) => [`Only ${k} ${v}. `, h('a', { href: same({ [k]: null }) }, 'Show all'), ' ']) : 'People and jobs, the newest first. A click on a name or a queue shows only theirs. ', more()),
    table({
      label: 'Activity', rows: /** @type {Entry[]} */ (entries), id: (e) => e.number, empty: 'Nobody has done anything yet.',
      cols: [
        { title: 'when', kind: 'time id', cell: (e) => when(e.at, true) }, { title: 'who', cell: (e) => h('a', { href: same({ actor: e.actor, after: null }) }, e.actor) }, { title: 'what', kind: 'text', cell: deed },
        { title: 'queue', kind: 'queue', cell: (e) => e.queue && h('a', { href: same({ queue: e.queue, after: null }) }, e.queue) }, { title: 'why', kind: 'text why', cell: (e) => e.reason ?? h('span', { class: 'soft' }, '–') },
      ],
    }),
    h('p', { class: 'pages' }, here().query.after && h('a', { href: same({ after: null }) }, 'Newest'), next && h('a', { href: same({ after: next }) }, 'Older'),
      exportButton('audit.json', async () => new Blob([JSON.stringify(await findAuditEntries({ queue, actor }, Infinity))])))];
}
