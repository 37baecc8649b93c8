// The dialogs. Each says what exactly, how many, up to where, and what the server knows that may go wrong.
/** @import { Group, Job, ParkedKey, Part, Queue } from '../../types.js' */
import { get, newKey, patch, post, queuePath } from '../api.js';
import { planOf } from '../scans.js';
import { dialog, facts, field, h, to, why } from '../ui.js';
import { clock, count, num, sentence, span } from '../words.js';

/** @param {Job} plan */
const warnings = (plan) => plan.warnings.length > 0 && h('ul', { class: 'warnings' }, plan.warnings.map((w) => h('li', {}, sentence(w.message, plan.queue))));
/** @param {Job} plan @param {Part} what */
const scope = (plan, what) => facts([
  ['What', [h('b', {}, count(plan.selected, 'letter')), plan.queue && ` of ${plan.queue}`, what && [', ', what]]],
  ['Filter', h('code', {}, plan.filter ?? 'all')],
  ['Fence', [num(plan.fence), h('small', {}, `the last death, ${clock(plan.created_at)}. What dies later is not among them.`)]],
  plan.skipped > 0 && ['Left out', `${num(plan.skipped)}: ${skips(plan)}`],
  plan.unjudged > 0 && ['Not judged', `${num(plan.unjudged)} whose payload is no JSON, or too large`]]);

/** @type {Record<string, string>} */
const reasons = { redrive_limit: 'sent again as often as the queue allows', other_job: 'another job has them', edited: 'a changed copy was sent', homeless: 'their queue is gone' };
/** @param {Job} j */
export const skips = (j) => Object.entries(j.skipped_by).map(([k, n]) => `${num(n)} ${reasons[k] ?? k.replaceAll('_', ' ')}`).join(', ');

/** What was counted is what is done. @param {Job} plan */
const asShown = (plan) => ({ queue: plan.queue, fence: plan.fence, ages_from_ms: plan.ages_from_ms, max_count: plan.remaining, ...(plan.filter ? { filter: plan.filter } : { all: true }) });
/** @param {HTMLFormElement} form @param {string} name */
const valueOf = (form, name) => String(new FormData(form).get(name) ?? '');

/** A number that somebody types. @param {string} name @param {string | number} value @param {Record<string, unknown>} [more] */
const number = (name, value, more = {}) => h('input', { id: name, name, value: String(value), type: 'number', min: 1, inputmode: 'numeric', ...more });

/** For the name of a queue: offers those that have in them what is typed. @param {string} label @param {string} name @param {string} placeholder */
function queueField(label, name, placeholder) {
  const names = h('datalist', { id: `${name}-names` });
  const suggest = async (/** @type {Event} */ e) => {
    const part = /** @type {HTMLInputElement} */ (e.target).value, { queues } = await get('/queues', { sort: 'name', name: part, limit: 20, policy: 'no' }).catch(() => ({ queues: [] }));
    names.replaceChildren(.../** @type {Queue[]} */ (queues).map((q) => h('option', { value: q.queue })));
  };
  return field(label, h('input', { id: name, name, list: names.id, placeholder, autocomplete: 'off', spellcheck: 'false', onfocus: suggest, oninput: suggest }), names);
}

/**
 * Redrive and sample are one dialog: a sample is a redrive that stops after it and waits for a person.
 * @param {{ queue: string, filter: string, what?: Part, sampleOnly?: boolean, agesFrom?: number }} which
 */
export async function redriveDialog({ queue, filter, what, sampleOnly = false, agesFrom }) {
  const once = newKey();
  const [plan, q] = await Promise.all([planOf('/redrives', { queue, filter, ages_from_ms: agesFrom }), get(queuePath(queue))]);
  const n = plan.selected - plan.skipped, few = n <= 10;
  /** @param {string} value @param {string} label @param {string} help */
  const mode = (value, label, help) => h('label', {}, h('input', { type: 'radio', name: 'then', value, checked: (value === 'wait') === sampleOnly }), h('span', {}, label, h('small', {}, help)));
  const first = [h('legend', {}, 'A sample goes first'),
    h('p', { class: 'inline' }, number('sample', 10, { max: n, 'aria-label': 'letters in the sample' }), ' letters, the oldest. Then'),
    mode('wait', 'wait for me', 'The rest stays dead until you say so.'),
    mode('go', 'go on by itself', 'It stops when more than 5 % died again.')];
  const box = dialog({
    title: sampleOnly ? 'Send a sample' : `Redrive letters of ${queue}`, yes: 'Redrive',
    body: [
      scope(plan, what), warnings(plan),
      q.paused && h('p', { class: 'field check' }, h('label', {}, h('input', { type: 'checkbox', name: 'resume' }), ` Resume ${queue} first: its workers get new messages again, too`)),
      !few && h('fieldset', { class: 'choice' }, first),
      h('div', { class: 'pair' },
        field('Rate, letters a second', number('rate', 50, { min: 0.001, step: 'any' }), h('span', { id: 'takes' })),
        queueField('Where to', 'to', `back to ${queue}`)),
      why('such as: fix 1.4.3 is out')],
    done: async (f) => {
      if (f.resume) await post(queuePath(queue, '/resume'), { reason: f.reason });
      const sampled = few ? { sample: 0 } : { sample: Number(f.sample), hold: f.then === 'wait' };
      const job = await post('/redrives', { ...asShown(plan), ...sampled, ...(f.to && { to: f.to }), rate: Number(f.rate) || null, stop_if: 0.05, reason: f.reason }, once);
      return to(['redrive', job.id]);
    },
  });
  const form = /** @type {HTMLFormElement} */ (box.querySelector('form')), yes = /** @type {HTMLButtonElement} */ (box.querySelector('#yes'));
  const tell = () => {
    const rate = Number(valueOf(form, 'rate')), wait = !few && valueOf(form, 'then') === 'wait';
    yes.textContent = wait ? `Send ${num(Math.min(n, Number(valueOf(form, 'sample')) || 10))} of ${num(n)}` : `Redrive ${num(n)}`;
    yes.disabled = n === 0;
    /** @type {HTMLElement} */ (box.querySelector('#takes')).textContent = rate ? `about ${span(n / rate)} for all` : 'as fast as it can';
  };
  box.addEventListener('input', tell);
  tell();
  return box;
}

const discards = [['fixed', 'settled another way'], ['obsolete', 'nobody needs it any more'], ['duplicate', 'another one did the work'],
  ['bad data', 'it can never succeed'], ['test', ''], ['other', 'say it below']];
const because = () => h('fieldset', { class: 'choice two' }, h('legend', {}, 'Because they are'),
  discards.map(([value, help]) => h('label', {}, h('input', { type: 'radio', name: 'why', value, required: true }), h('span', {}, value, h('small', {}, help)))));

/** @param {{ queue: string, filter: string, what?: Part }} which */
export async function discardDialog({ queue, filter, what }) {
  const once = newKey();
  const plan = await planOf('/discards', { queue, filter, why: 'other' });
  return dialog({
    title: `Discard letters of ${queue}`, yes: `Discard ${num(plan.selected - plan.skipped)}`, bad: true,
    body: [scope(plan, what), because(), why(), h('p', { class: 'soft' }, 'For 24 hours they can be brought back. Then they are gone, on record.')],
    done: async (f) => to(['discard', (await post('/discards', { ...asShown(plan), why: f.why, reason: f.reason }, once)).id]),
  });
}

/** @param {Queue} q */
export function pauseDialog(q) {
  const verb = q.paused ? 'resume' : 'pause';
  const said = q.paused ? `Workers get its messages again: ${num(q.counts.ready)} are ready.`
    : `Workers get nothing from ${q.queue} until somebody resumes it. New messages are still accepted; what is in work (${num(q.counts.processing)}) goes on.`;
  return dialog({
    title: q.paused ? `Resume ${q.queue}` : `Pause ${q.queue}`, yes: q.paused ? 'Resume' : 'Pause', body: [h('p', {}, said), why('such as: ticket 812')],
    done: (f) => post(queuePath(q.queue, `/${verb}`), { reason: f.reason }).then(() => null),
  });
}

/** @param {Queue} q */
export const closeBreakerDialog = (q) => dialog({
  title: `Close the circuit breaker of ${q.queue}`, yes: 'Close the breaker',
  body: [h('p', {}, 'Delivery restarts immediately, and failures count as attempts. The breaker opens again if messages keep failing.'), why('such as: the database is back')],
  done: (f) => post(queuePath(q.queue, '/resume'), { reason: f.reason }).then(() => null),
});

/** What people parked in a queue; null: it is deleted, and only there for its letters. @param {string} queue @returns {Promise<ParkedKey[] | null>} */
export const parkedKeys = (queue) => get(queuePath(queue, '/parked')).then((p) => p.keys, (problem) => {
  if (problem.status === 404 || problem.status === 403) return null;
  throw problem;
});
/** @param {string} queue @param {string} [key] */
export const parkDialog = (queue, key = '') => dialog({
  title: `Park a key of ${queue}`, yes: 'Park it',
  body: [
    field('Key', h('input', { id: 'key', name: 'key', value: key, required: true, maxlength: 255, autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' })),
    h('p', {}, 'No worker gets its messages, those that wait and those that still come, until somebody unparks it. All others flow. A time to live goes on.'),
    why('such as: ticket 812')],
  done: (f) => post(queuePath(queue, '/park'), { key: f.key, reason: f.reason }).then(() => null),
});
/** @param {string} queue @param {ParkedKey} k */
export const unparkDialog = (queue, k) => dialog({
  title: `Unpark ${k.key}`, yes: `Unpark ${count(k.messages, 'message')}`,
  body: [h('p', {}, `Workers of ${queue} get them in order.`), why('such as: the customer has answered')],
  done: (f) => post(queuePath(queue, '/unpark'), { key: k.key, reason: f.reason }).then(() => null),
});

/** @param {Group} g */
export const noteDialog = (g) => dialog({
  title: 'Owner and note', yes: 'Save',
  body: [
    h('p', { class: 'soft' }, 'Both stay with the cause, whatever becomes of its letters.'),
    field('Owner', h('input', { id: 'owner', name: 'owner', value: g.owner ?? localStorage.getItem('actor') ?? '', maxlength: 40, autocomplete: 'off' })),
    field('Note', h('textarea', { id: 'note', name: 'note', rows: 3, maxlength: 1000, value: g.note ?? '' })),
    h('p', { class: 'field check' }, h('label', {}, h('input', { type: 'checkbox', name: 'ack', checked: true }), ' Acknowledge: somebody is on it'))],
  done: (f) => patch(`/groups/${g.key}`, { owner: f.owner || null, note: f.note || null, state: f.ack ? 'acknowledged' : 'open' }).then(() => null),
});
