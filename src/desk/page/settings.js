// What a queue's settings mean, in sentences; each ends with its name in the API, so that it can be found there.
/** @import { Policy, Queue, Rule, Setting } from '../types.js' */
import { put, queuePath } from './api.js';
import { dialog, diff, facts, field, h, why } from './ui.js';
import { count, num, span } from './words.js';

/** The limit that ends a failing message first. At its maximum, max_retries yields to max_deliveries. @param {Policy} p */
export const attempts = (p) => (p.max_deliveries && (p.max_deliveries < p.max_retries || p.max_retries === 250) ? p.max_deliveries : p.max_retries);

/** The pauses between attempts, in seconds. @param {Policy} p */
function waits(p) {
  const tries = attempts(p), b = p.backoff;
  const { base_seconds: base = 1, factor = 2, cap_seconds: cap = Infinity, list_seconds: list } = b;
  const wait = (/** @type {number} */ i) => (list ? list[Math.min(i, list.length - 1)] : b.kind === 'fixed' ? base : Math.min(base * factor ** (i + 1), cap));
  return Array.from({ length: Math.max(0, Math.min(tries - 1, 250)) }, (_, i) => wait(i));
}
/** @param {Rule} r */
function rule(r) {
  const what = r.error ?? (r.error_regex && `/${r.error_regex}/`) ?? r.message ?? `/${r.message_regex}/`;
  /** @type {Record<string, string>} */
  const done = { dead: 'dies at once', release: `goes back for ${span(r.delay_seconds ?? 0)}, and does not count`, retry: 'is tried again', pause: 'opens the breaker' };
  return `${what}: ${done[r.action] ?? r.action}`;
}
/** @type {Record<string, string>} */
const orders = {
  none: 'Messages may overtake each other.', block: 'Messages with one key go one after another.',
  park: 'Messages with one key go one after another; a dead one holds those behind it.',
};

/** @type {Record<string, string>} */
const origins = { queue: 'queue policy', sqs: 'SQS', amqp: 'AMQP', pattern: 'pattern policy' };

/** @param {Queue} q @param {Setting[]} [effective] */
export function settings({ policy }, effective = []) {
  /** @type {Policy} */
  const p = { ...policy, ...Object.fromEntries(effective.map((s) => [s.name, s.value])) };
  const changed = effective.filter((s) => s.origin !== 'default' && s.name !== 'max_retries');
  const pauses = waits(p), total = pauses.reduce((sum, s) => sum + s, 0);
  /** @type {([string, import('../types.js').Part, string] | false | null)[]} */
  const list = [
    ['When it fails', attempts(p) > 1 ? `It is tried ${num(attempts(p))} times, with ${pauses.slice(0, 4).map(span).join(', ')}${pauses.length > 4 ? ' …' : ''} between, ${span(total)} in all. Then it dies.` : 'It dies at once.', `${attempts(p) === p.max_retries ? 'max_retries' : 'max_deliveries'}, backoff`],
    p.rules && ['Exceptions', p.rules.map((r) => h('span', { class: 'line' }, rule(r))), 'rules'],
    ['A worker has', `${span(p.lease_seconds)} for a message. After that it counts as failed.`, 'lease_seconds'],
    p.ttl_seconds != null && ['Time to live', `A message that has not succeeded after ${span(p.ttl_seconds)} dies.`, 'ttl_seconds'],
    ['Dead letters', p.retention.dead_seconds ? `are kept for ${span(p.retention.dead_seconds)}, then discarded, on record.` : 'are kept until somebody decides.', 'retention.dead_seconds'],
    p.dead_target && ['They go to', p.dead_target.queue, 'dead_target'],
    ['Sent again', `at most ${count(p.redrive_limit, 'time')}, then only by force.`, 'redrive_limit'],
    ['Order', orders[p.order] ?? p.order, 'order'],
    ['When most fail', p.breaker ? `The breaker opens at ${num(p.breaker.share * 100)} % and tries again after ${span(p.breaker.open_seconds)}.` : 'Nothing stops it: an outage kills every message.', 'breaker'],
    ['Who hears of it', `${p.owner ?? 'Nobody owns it'}; ${p.alerts?.length ? count(p.alerts.length, 'alert') : 'no alert'}.`, 'owner, alerts'],
    changed.length > 0 && ['Origins', changed.map((s) => h('span', { class: 'line' },
      `${s.name}${s.value instanceof Object ? '' : ` = ${JSON.stringify(s.value)}`}: ${origins[s.origin] ?? s.origin}${s.source === s.name ? '' : ` ${s.source}`}`)), 'effective']];
  return facts(list.map((one) => one && [one[0], [one[1], ' ', h('code', { class: 'key' }, one[2])]]));
}

/** The settings as the API has them: what will change is shown before it does. @param {Queue} q */
export function settingsDialog(q) {
  const before = JSON.stringify(q.policy, null, 2), shown = h('div', { class: 'preview' });
  const text = h('textarea', { id: 'policy', name: 'policy', rows: 16, value: before, spellcheck: 'false', class: 'code' });
  const box = dialog({
    title: `Settings of ${q.queue}`, yes: 'Change the settings',
    body: [field('As in the API', text), shown, why('such as: the provider is slow on Mondays')],
    done: async (f) => {
      await put(queuePath(q.queue), JSON.parse(f.policy), { reason: f.reason }, q.etag);
      return null;
    },
  });
  const yes = /** @type {HTMLButtonElement} */ (box.querySelector('#yes'));
  const tell = () => {
    /** @type {Policy | null} */
    let policy = null;
    try {
      policy = JSON.parse(text.value);
    } catch { /* it is said below */ }
    yes.disabled = !policy || text.value === before;
    shown.replaceChildren(policy ? (text.value === before ? h('p', { class: 'soft' }, 'Nothing is changed yet.') : diff(before, JSON.stringify(policy, null, 2))) : h('p', { class: 'error' }, 'This is no JSON.'));
    if (policy && text.value !== before) {
      try {
        shown.append(h('h3', {}, 'So that'), settings({ ...q, policy }));
      } catch { /* something is missing: the server says what */ }
    }
  };
  box.addEventListener('input', tell);
  tell();
  return box;
}
