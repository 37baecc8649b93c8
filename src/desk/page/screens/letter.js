// One letter: what it is, what happened to it, what differs, and a changed copy.
/** @import { Attempt, Letter, Message, Page, Part, Screen } from '../../types.js' */
import { address, get, post, queuePath } from '../api.js';
import { cursorOf } from '../letters_table.js';
import { isJson, layOut, read } from '../payload.js';
import { act, acts, copy, dialog, diff, facts, field, h, same, timeline, to, when, why, word } from '../ui.js';
import { bytes, count, ms, quoted, span } from '../words.js';
import { discardDialog, parkDialog, parkedKeys, redriveDialog, unparkDialog } from './acts.js';

const SHOWN = 200000; // characters of a payload; the rest is in the download

// ---- what happened ----------------------------------------------------------------------------------------------------
/** @type {Record<string, string>} */
const tones = { failed: 'bad', lease_expired: 'bad', expired: 'bad', succeeded: 'good' };
/** @type {Record<string, string>} */
const acted = { redriven: 'Sent again by', replayed: 'Sent again by', edited: 'A copy was sent by', patched: 'A copy was sent by', discarded: 'Discarded by', undiscarded: 'Brought back by' };
/** @type {Record<string, string>} */
const ended = {
  permanent: 'the worker said that it can never succeed', lease_expired: 'its last lease ran out', rejected: 'a consumer rejected it', expired: 'its time to live was over',
  delivery_limit: 'it was handed out as often as the queue allows', max_length: 'the queue was full', manual: 'a person took it back', unroutable: 'its exchange led nowhere',
};
/** @param {number} n */
const took = (n) => (n < 1000 ? `${n} ms` : `${(n / 1000).toFixed(1)} s`);

/** @param {Attempt} a @param {number} i @param {Attempt[]} list */
function event(a, i, list) {
  if (acted[a.event]) {
    const job = /^job (\d+)$/.exec(a.actor ?? '');
    return { at: a.at, tone: 'hand', head: [acted[a.event], ' ', job ? h('a', { href: to(['redrive', job[1]]) }, `redrive ${job[1]}`) : a.actor], body: a.reason && h('p', { class: 'note' }, a.reason) };
  }
  const next = list[i + 1], worker = [a.worker, a.worker_version && `version ${a.worker_version}`].filter(Boolean).join(', ');
  const same = a.error != null && list[i - 1]?.error === a.error;
  return {
    at: a.at, tone: tones[a.event], head: [`Attempt ${a.attempt} `, h('b', {}, a.event.replaceAll('_', ' ')), a.duration_ms != null && ` after ${took(a.duration_ms)}`],
    body: [a.error_class && (same ? h('p', { class: 'soft' }, 'the same failure') : h('p', {}, h('b', {}, a.error_class), ' ', a.error)), worker && h('small', {}, worker),
      a.next_at && next && h('small', {}, `then waited ${span((ms(a.next_at) - ms(a.at)) / 1000)}`), a.detail && h('details', {}, h('summary', {}, 'Stack'), h('pre', { class: 'stack' }, a.detail))],
  };
}

// ---- what differs: two texts that say everything about a side; the difference is then one of lines ------------------------
/** @param {Message} m */
const headerLines = (m) => Object.entries(m.headers ?? {}).map(([k, v]) => `${k}: ${typeof v === 'string' ? v : JSON.stringify(v)}`).join('\n');
/** @param {Message} m */
const asText = async (m) => `${layOut((await read(m)).text.slice(0, SHOWN))}\n\n${headerLines(m)}\n\nerror: ${m.error_class ?? ''} ${m.last_error ?? ''}\nworker: ${m.death?.worker ?? ''}, version ${m.death?.worker_version ?? ''}`;
/** @param {Attempt} a */
const attemptText = (a) => `worker: ${a.worker ?? ''}\nversion: ${a.worker_version ?? ''}\ntook: ${a.duration_ms} ms\nerror: ${a.error_class}\n${a.error}`;

/** @param {Letter} l @param {Attempt[]} tries @param {number[]} near @param {Record<string, string>} query */
async function compare(l, tries, near, { with: other, a, b }) {
  const pairs = [...tries.slice(1).map((t, i) => [`attempts ${tries[i].attempt} ${t.attempt}`, `attempt ${tries[i].attempt} and ${t.attempt}`]), ...near.map((id) => [`letter ${id}`, `this letter and ${id}`])];
  if (other && !pairs.some(([value]) => value === `letter ${other}`)) pairs.push([`letter ${other}`, `this letter and ${other}`]);
  if (!pairs.length) return null;
  const chosen = other ? `letter ${other}` : a ? `attempts ${a} ${b}` : (pairs[tries.length - 2] ?? pairs[0])[0], [kind, x, y] = chosen.split(' ');
  const go = (/** @type {SubmitEvent} */ e) => {
    e.preventDefault();
    const [what, left, right] = String(new FormData(/** @type {HTMLFormElement} */ (e.currentTarget)).get('pair')).split(' ');
    location.hash = same(what === 'letter' ? { with: left, a: null, b: null } : { with: null, a: left, b: right });
  };
  const side = (/** @type {string} */ n) => {
    const found = tries.find((t) => `${t.attempt}` === n);
    return found ? attemptText(found) : '';
  };
  const choose = (/** @type {Event} */ e) => /** @type {HTMLFormElement} */ (e.currentTarget).requestSubmit();
  return h('section', {},
    h('form', { class: 'head', onsubmit: go, onchange: choose }, h('h2', {}, h('label', { for: 'pair' }, 'What differs')),
      h('select', { id: 'pair', name: 'pair' }, pairs.map(([value, label]) => h('option', { value, selected: value === chosen }, label)))),
    kind === 'letter' ? diff(await asText(l), await asText(await get(`/messages/${x}`))) : diff(side(x), side(y)));
}

// ---- a changed copy -----------------------------------------------------------------------------------------------------
/** @param {Letter} l @param {string} text */
function editDialog(l, text) {
  const wasJson = isJson(text), before = layOut(text), headers = JSON.stringify(l.headers ?? {}, null, 2), shown = h('div', { class: 'preview' });
  const box = (/** @type {string} */ name, /** @type {string} */ value, /** @type {number} */ rows) => h('textarea', { id: name, name, rows, value, spellcheck: 'false', class: 'code', 'aria-label': name });
  const body = box('payload', before, 11), heads = box('headers', headers, 6);
  const wrong = () => (wasJson && !isJson(body.value) ? 'The payload was JSON, and is not any more.'
    : !isJson(heads.value) || !/^\s*\{/.test(heads.value) ? 'The headers must be a JSON object.' : '');
  const form = dialog({
    title: `Send a changed copy of letter ${l.id}`, yes: 'Send the copy',
    body: [
      h('p', {}, `The copy goes to ${l.queue} as a new message. This letter stays as it was, marked with the copy's id, and redrives leave it out.`),
      field('Payload', body), h('details', {}, h('summary', {}, 'Headers'), heads), shown, why('such as: the customer gave the currency')],
    done: async (f) => {
      if (wrong()) throw new Error(wrong());
      const changed = { ...(f.payload === before.replaceAll('\r\n', '\n') ? { payload: text } : { payload: f.payload }), ...(f.headers === headers ? {} : { headers: JSON.parse(f.headers) }) };
      const made = await post(queuePath(l.queue, `/messages/${l.id}/edit`), { ...changed, reason: f.reason });
      return to(['letter', made.id]);
    },
  });
  const yes = /** @type {HTMLButtonElement} */ (form.querySelector('#yes'));
  const tell = () => {
    const changed = body.value !== before || heads.value !== headers, error = wrong();
    yes.disabled = !changed || error !== '';
    shown.replaceChildren(...(changed ? [h('p', { class: 'error' }, error), body.value === before ? '' : diff(before, body.value), heads.value === headers ? '' : diff(headers, heads.value)] : [h('p', { class: 'soft' }, 'Nothing is changed yet.')]));
  };
  form.addEventListener('input', tell);
  tell();
  return form;
}

// ---- its key: that of a customer, say, whose other messages may do the same -----------------------------------------------
/** The act and its dialog. @param {Message} m @param {string} asked @returns {Promise<[Part, Part]>} */
async function keyOf(m, asked) {
  const queue = m.source_queue ?? m.queue;
  const keys = m.key ? await parkedKeys(queue) : null, is = keys?.find((k) => k.key === m.key);
  if (!m.key || !keys) return [null, null];
  return [act('park', is ? 'Unpark its key …' : 'Park its key …', { key: 'h' }), asked === 'park' && (is ? unparkDialog(queue, is) : parkDialog(queue, m.key))];
}

// ---- the page -----------------------------------------------------------------------------------------------------------
/** Newer and older ones under the same filter; none of one that is discarded. @param {Letter | undefined} l @param {string | undefined} q */
async function neighbours(l, q) {
  if (!l) return [];
  const place = { q: q || `group:${l.death.group}`, cursor: cursorOf(l), limit: 1, payload: 'no' };
  const [newer, older] = await Promise.all([get('/dead', { ...place, order: 'oldest' }), get('/dead', place)]);
  return [newer.letters[0]?.id ?? null, older.letters[0]?.id ?? null];
}

/** A message that is no letter, or not any more. @param {Message} m */
const living = (m) => [
  h('p', { class: 'crumbs' }, h('a', { href: to(['queue', m.queue]) }, m.queue), m.parent_id && h('a', { href: to(['letter', m.parent_id]) }, `copy of ${m.parent_id}`)),
  h('h1', {}, `Message ${m.id} of ${m.queue} `, word(m.status)),
  h('p', { class: 'lead', 'data-id': 'said' }, m.status === 'succeeded' ? ['It succeeded ', when(m.created_at), '.'] : m.retry_after ? ['It failed, and is tried again ', when(m.retry_after), '.'] : m.status === 'processing' ? 'A worker has it.' : 'It waits for a worker.')];

/** @type {Screen} */
export async function letter([id], query) {
  /** @type {[Message, Page | null]} */
  const [m, placed] = await Promise.all([get(`/messages/${encodeURIComponent(id)}`), get('/dead', { q: `id:${quoted(id)}`, exact: 'yes', payload: 'no' }).catch(() => null)]);
  // A token may cover the queue where a letter failed, but not its dead-letter queue.
  if (m.source_queue && await get(queuePath(m.queue)).then(() => false, (problem) => problem.status === 403)) m.queue = m.source_queue;
  const path = queuePath(m.queue, `/messages/${m.id}`);
  const [{ attempts }, payload, [newer, older], g, [parks, parkBox]] = await Promise.all([
    get(`${path}/attempts`), read(m), neighbours(placed?.letters[0], query.q), m.death && get(`/groups/${m.death.group}`), keyOf(m, query.do)]);
  const story = /** @type {Attempt[]} */ (attempts).filter((a) => a.event !== 'claimed'), shown = layOut(payload.text.slice(0, SHOWN));
  const content = h('section', {}, h('div', { class: 'head' }, h('h2', {}, 'Payload'), h('small', {}, `${bytes(payload.size)}, ${payload.kind}`), copy(payload.text), h('a', { href: address(`${path}/payload`), download: `${m.id}` }, 'Download')),
    h('pre', { tabindex: '0', 'aria-label': 'Payload' }, shown, payload.text.length > SHOWN && '\n… the rest is in the download'));
  const key = m.key && facts([['key', h('code', {}, m.key)]]);
  const heads = h('section', {}, h('h2', {}, 'Headers'), m.headers ? facts(Object.entries(m.headers).map(([k, v]) => [k, h('code', {}, typeof v === 'string' ? v : JSON.stringify(v))])) : h('p', { class: 'soft' }, 'None.'));
  if (!m.death) return [living(m), key, parks && acts(parks), parkBox, h('div', { class: 'split even' }, h('section', {}, h('h2', {}, 'What happened'), timeline([...story.map(event).reverse(), { at: m.created_at, head: 'Accepted' }])), h('div', {}, content, heads))];
  const l = /** @type {Letter} */ (m), tries = story.filter((a) => a.error_class), filter = `id:${l.id}`;
  const near = (/** @type {number | null} */ n, /** @type {string} */ label, /** @type {string} */ key) => n != null && h('a', { href: to(['letter', n], { q: query.q }), 'data-key': key }, label);
  const cause = l.reason === 'max_retries' ? `${count(l.max_retries, 'failure')} ${l.max_retries === 1 ? 'is' : 'are'} its limit` : ended[l.reason ?? ''] ?? l.reason;
  const end = { at: l.died_at, tone: 'dead', head: [h('b', {}, 'Dead'), `: ${cause}`], body: l.death.expires_at && h('small', {}, 'Retention discards it ', when(l.death.expires_at)) };
  const born = { at: l.death.first_enqueued_at, tone: '', head: ['Accepted in ', h('a', { href: to(['queue', l.death.origin.queue]) }, l.death.origin.queue)] };
  const off = l.status === 'discarded' && 'It is discarded: bring it back first';
  return [
    h('p', { class: 'crumbs' }, h('a', { href: to(['cause', g.key]) }, `${g.error_class ?? g.reason}, ${count(g.count, 'letter')}`), near(newer, 'newer', 'K'), near(older, 'older', 'J'), l.edited_to && h('a', { href: to(['letter', l.edited_to]) }, `copy ${l.edited_to} was sent`)),
    h('h1', {}, `Letter ${l.id} of ${l.queue} `, word(l.status)),
    h('p', { class: 'lead' }, h('b', {}, l.error_class), ' ', l.last_error),
    l.discarded && h('p', { class: 'note' }, `Discarded: ${l.discarded.reason}. It is gone `, when(l.discarded.gone_at), '.'),
    acts(act('edit', 'Edit and send …', { key: 'e', main: true, off: off || (!payload.isPlain && 'Its payload is no text: nixie edit can send another file') }), act('redrive', 'Redrive …', { key: 'r', off }),
      l.status === 'discarded' ? act('undo', 'Bring it back …', { key: 'u' }) : act('discard', 'Discard …', { key: 'd' }), parks),
    h('div', { class: 'split even' }, h('section', {}, h('h2', {}, 'What happened'), timeline([end, ...story.map(event).reverse(), born])),
      h('div', {}, content, key, heads, l.death.trace_id && facts([['trace id', h('a', { href: to(['letters'], { q: `trace:${quoted(l.death.trace_id)}` }) }, l.death.trace_id)]]),
        await compare(l, tries, /** @type {number[]} */ ([newer, older].filter((n) => n != null)), query))),
    parkBox, query.do === 'edit' && !off && editDialog(l, payload.text), query.do === 'redrive' && await redriveDialog({ queue: l.queue, filter }), query.do === 'discard' && await discardDialog({ queue: l.queue, filter }),
    query.do === 'undo' && dialog({ title: `Bring back letter ${l.id}`, yes: 'Bring it back', body: [h('p', {}, 'It is a dead letter again, as it was, with its story.'), why()], done: (f) => post(`${path}/undiscard`, { reason: f.reason }).then(() => null) })];
}
