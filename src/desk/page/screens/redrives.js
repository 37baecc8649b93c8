// Redrives and discards: the history, and one that runs.
/** @import { Job, Letter, Screen } from '../../types.js' */
import { get, patch, post } from '../api.js';
import { act, dialog, facts, h, more, same, since, svg, table, to, when, why, word } from '../ui.js';
import { clock, count, num, quoted, sentence, span } from '../words.js';
import { redriveDialog, skips } from './acts.js';

// The parts of a job always add up to what was selected; so the bar is whole at every instant.
/** @type {[keyof Job & ('succeeded' | 'died_again' | 'discarded' | 'open' | 'skipped' | 'remaining'), string, string][]} */
const parts = [['succeeded', 'good', 'succeeded'], ['died_again', 'bad', 'died again'], ['discarded', 'gone', 'discarded'], ['open', 'pen', 'on their way'], ['skipped', 'warn', 'skipped'], ['remaining', 'rest', 'not reached']];
const inDiscard = ['discarded', 'skipped', 'remaining'];

/** @param {Job} j */
function bar(j) {
  let x = 0;
  const piece = (/** @type {typeof parts[0]} */ [name, tone]) => {
    const width = j[name] && Math.max(4, (j[name] / j.selected) * 1000), made = svg('rect', { class: tone, x, y: 0, width, height: 10 });
    x += width;
    return made;
  };
  const label = parts.map(([name, , text]) => `${num(j[name])} ${text}`).join(', ');
  return svg('svg', { class: 'progress', viewBox: '0 0 1000 10', preserveAspectRatio: 'none', role: 'img', 'aria-label': label }, parts.map(piece));
}
/** @param {Job} j */
const isLive = (j) => ['running', 'sampling'].includes(j.state);
/** @param {Job} j */
const isOver = (j) => ['done', 'cancelled'].includes(j.state);
/** @param {Job} j */
const became = (j) => parts.filter(([name]) => j[name]).map(([name, , label]) => `${num(j[name])} ${label}`).join(', ');
/** @param {Job} j */
const kindOf = (j) => (j.kind === 'redrive' ? 'Redrive' : j.kind.charAt(0).toUpperCase() + j.kind.slice(1));
/** @param {Job} j */
const addressOf = (j) => (j.kind === 'redrive' ? `/redrives/${j.id}` : `/discards/${j.id}`);
/** @param {Job} j */
const linkTo = (j) => to([j.kind === 'redrive' ? 'redrive' : 'discard', j.id]);

/** @type {Screen} */
export async function redrives() {
  const [sent, dropped] = await Promise.all([get('/redrives', { limit: 100 }), get('/discards', { limit: 100 })]);
  /** @type {Job[]} */
  const list = [...sent.redrives, ...dropped.discards].sort((a, b) => b.id - a.id).slice(0, 100);
  const runs = list.filter(isLive).length, stopped = list.filter((j) => j.state === 'stopped');
  return [
    h('h1', {}, 'Redrives and discards'),
    h('p', { class: 'lead' }, runs ? `${num(runs)} ${runs === 1 ? 'is' : 'are'} running. ` : 'None is running. ',
      stopped.map((j) => [h('a', { href: linkTo(j) }, `${kindOf(j)} ${j.id}`), ' stopped and waits for a decision. ']), more()),
    table({
      label: 'Redrives and discards', rows: list, id: (j) => j.id, empty: 'Nothing was sent again yet. Start from a cause: it knows which letters belong together.',
      cols: [
        { title: 'job', kind: 'name', cell: (j) => h('a', { href: linkTo(j) }, `${kindOf(j)} ${j.id}`) },
        { title: 'state', kind: 'state', cell: (j) => word(j.state) },
        { title: 'queue', kind: 'queue', cell: (j) => j.queue ?? 'all' },
        { title: 'why', kind: 'text', cell: (j) => j.reason },
        { title: 'letters', kind: 'n', cell: (j) => num(j.selected) },
        { title: 'what became of them', kind: 'became', cell: (j) => [h('small', {}, became(j)), bar(j)] },
        { title: 'by', kind: 'wide', cell: (j) => j.actor },
        { title: 'begun', kind: 'time', cell: (j) => when(j.created_at) },
      ],
    })];
}

// ---- one of them --------------------------------------------------------------------------------------------------------
/** @param {Job} j @param {{ title: string, yes: string, text: string, set: Record<string, unknown>, bad?: boolean }} how */
const change = (j, { title, yes, text, set, bad }) => dialog({ title, yes, no: 'Back', bad, body: [h('p', {}, text), why()], done: (f) => patch(addressOf(j), { ...set, reason: f.reason }).then(() => null) });

/** @param {Job} j @param {string} name @returns {Record<string, () => HTMLElement | Promise<HTMLElement>>} */
const changes = (j, name) => ({
  hold: () => change(j, { title: `Pause ${name.toLowerCase()}`, yes: 'Pause', text: 'Nothing more is sent. What is on its way goes on and is counted. The job keeps its letters.', set: { state: 'paused' } }),
  resume: () => change(j, { title: `Go on with ${name.toLowerCase()}`, yes: 'Go on', text: `${count(j.remaining, 'letter is', 'letters are')} left. The share that dies again is counted anew.`, set: { state: 'running' } }),
  cancel: () => change(j, { title: `Cancel ${name.toLowerCase()}`, yes: 'Cancel it', bad: true, set: { state: 'cancelled' }, text: `${count(j.remaining, 'letter stays', 'letters stay')} dead. What has been done (${num(j.selected - j.remaining - j.skipped)}) is not called back.` }),
  undo: async () => dialog({
    title: 'Bring the letters back', yes: `Bring back ${num((await post(`/discards/${j.id}/undo`, { dry_run: true })).undiscarded)}`, no: 'Back',
    body: [h('p', {}, 'They are dead letters again, as they were, with their stories.'), why()],
    done: (f) => post(`/discards/${j.id}/undo`, { reason: f.reason }).then(() => to(['letters'], { q: `job:${j.id}` })),
  }),
});

/** Selects the letters that died after the job's plan, except the job's own. @param {Job} j @param {string} queue */
const followUpDialog = (j, queue) => redriveDialog({ queue, filter: `${j.filter ? `(${j.filter}) ` : ''}-job:${j.id} age:<=0s`, agesFrom: j.ages_from_ms });

/** What can be done with it now. @param {Job} j */
function actsOf(j) {
  if (isOver(j)) return j.kind === 'discard' && j.state === 'done' && since(j.created_at) < 86400 && j.discarded > 0 && act('undo', `Bring back ${num(j.discarded)} …`, { key: 'u' });
  const next = isLive(j) ? act('hold', 'Pause …', { key: 'p' }) : act('resume', j.remaining ? `Go on with ${num(j.remaining)} …` : 'Go on …', { key: 'p', main: true });
  return [next, act('cancel', 'Cancel …', { key: 'c', bad: true })];
}

/** @param {Job} j */
function rateForm(j) {
  const set = async (/** @type {SubmitEvent} */ e) => {
    e.preventDefault();
    const form = /** @type {HTMLFormElement} */ (e.target), said = /** @type {HTMLOutputElement} */ (form.querySelector('output'));
    try {
      await patch(addressOf(j), { rate: Number(new FormData(form).get('rate')) || null });
      said.textContent = 'set';
    } catch (problem) {
      said.textContent = /** @type {Error} */ (problem).message;
    }
  };
  return h('form', { class: 'rate', onsubmit: set }, h('label', { for: 'rate' }, 'Letters a second'),
    h('input', { id: 'rate', name: 'rate', type: 'number', min: 0.001, step: 'any', inputmode: 'numeric', placeholder: 'no limit', value: j.rate ?? '' }), h('button', {}, 'Set'), h('output', { role: 'status' }));
}

/** Of the newest letters that died again: what of. Those that it has not reached died before its fence. @param {Job} j */
async function diedOf(j) {
  if (!j.died_again) return null;
  const page = await get('/dead', { q: `job:${j.id}`, limit: 100, payload: 'no' }), letters = /** @type {Letter[]} */ (page.letters).filter((l) => l.death.dead_seq > j.fence);
  /** @type {Map<string, { name: string, n: number }>} */
  const causes = new Map();
  for (const l of letters) {
    const c = causes.get(l.death.group) ?? { name: `${l.error_class ?? l.reason}: ${l.last_error ?? ''}`, n: 0 };
    c.n++;
    causes.set(l.death.group, c);
  }
  return causes.size > 0 && [h('h2', {}, 'Those that died again died of'), h('ul', { class: 'plain' }, [...causes].map(([key, c]) => h('li', {}, h('a', { href: to(['cause', key]) }, c.name.slice(0, 120)), ` ${num(c.n)}`))),
    j.died_again > letters.length && h('p', { class: 'soft' }, `Of the newest ${letters.length}.`)];
}

/** @param {Job} j */
const asked = (j) => facts([
  ['Why', j.reason || 'no reason given'], ['By', [j.actor, ', ', when(j.created_at)]],
  ['Filter', h('a', { href: to(['letters'], { q: [j.queue && `queue:${quoted(j.queue)}`, j.filter].filter(Boolean).join(' ') }) }, h('code', {}, j.filter ?? 'all'))],
  ['Fence', [num(j.fence), h('small', {}, 'what died later is not among them')]],
  !!j.to && ['To', h('a', { href: to(['queue', j.to]) }, j.to)],
  j.kind === 'redrive' && j.sample > 0 && ['Sample', `${num(j.sample)} first; ${j.stop_if == null ? 'then the rest' : `it stops when more than ${num(j.stop_if * 100)} % died again`}`],
  j.skipped > 0 && ['Skipped', skips(j)]]);

/** @type {Screen} */
export const redrive = ([id], query) => get(`/redrives/${encodeURIComponent(id)}`).then((j) => one(j, query));
/** @type {Screen} */
export const discard = ([id], query) => get(`/discards/${encodeURIComponent(id)}`).then((j) => one(j, query));
/** Of either kind: their numbers are one sequence. @type {Screen} */
export const job = (path, query) => redrive(path, query).catch((problem) => (problem.status === 404 ? discard(path, query) : Promise.reject(problem)));

/** @param {Job} j @param {Record<string, string>} query */
async function one(j, query) {
  const name = `${kindOf(j)} ${j.id}`, live = isLive(j), ended = isOver(j);
  const said = live ? `${num(j.remaining)} to go${j.rate ? `, about ${span((j.remaining + j.open) / j.rate)}` : ''}.` : j.stop_reason ? `It stopped: ${j.stop_reason}.`
    : j.state === 'paused' ? 'It holds its letters until it goes on or is cancelled.' : sentence(became(j) || 'nothing matched');
  const dialogs = changes(j, name), shown = parts.filter(([k]) => inDiscard.includes(k) === (j.kind !== 'redrive') || k === 'skipped' || k === 'remaining');
  return [
    h('p', { class: 'crumbs' }, h('a', { href: to(['redrives']) }, 'Redrives'), j.queue && h('a', { href: to(['queue', j.queue]) }, j.queue)),
    h('h1', {}, `${name}: ${count(j.selected, 'letter')}${j.queue ? ` of ${j.queue}` : ''} `, h('span', { 'data-id': 'state' }, word(j.state))),
    h('div', { 'data-id': 'bar', 'data-fast': live || j.open > 0 }, bar(j)), h('p', { class: 'lead', 'data-id': 'said' }, said),
    h('dl', { class: 'outcome legend' }, shown.map(([k, tone, label]) => h('div', { class: tone }, h('dt', {}, label), h('dd', { 'data-id': k }, num(j[k]))))),
    j.warnings?.length > 0 && !ended && h('ul', { class: 'warnings' }, j.warnings.map((w) => h('li', {}, sentence(w.message, j.queue)))),
    // These fill as the job goes on, so they are there from the start.
    h('div', { class: 'acts' }, h('div', { class: 'acts', 'data-id': 'acts' }, actsOf(j)), h('div', { 'data-id': 'rate' }, !ended && j.kind === 'redrive' && rateForm(j))),
    h('div', { 'data-id': 'causes' }, await diedOf(j)),
    h('div', { 'data-id': 'since' }, (j.new_since ?? 0) > 0 && h('p', { class: 'note' }, `${j.new_since_complete ? '' : 'At least '}${num(j.new_since)} died since it began and match, too. They are not among these. `,
      j.queue && h('a', { href: same({ do: 'again' }) }, j.new_since_complete ? `Redrive the ${num(j.new_since)} …` : 'Redrive them …'))),
    h('h2', {}, 'What was asked'), asked(j), ended && j.ended_at && h('p', { class: 'soft' }, `It ended at ${clock(j.ended_at)}.`),
    Object.hasOwn(dialogs, query.do ?? '') && await dialogs[query.do](), query.do === 'again' && j.queue && await followUpDialog(j, j.queue)];
}
