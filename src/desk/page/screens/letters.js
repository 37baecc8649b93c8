// The letters that a filter finds.
/** @import { Page, Screen } from '../../types.js' */
import { lettersTable } from '../letters_table.js';
import { exportButton, exportFile, findLetters } from '../scans.js';
import { act, acts, filterBox, h } from '../ui.js';
import { count, num, quoted } from '../words.js';
import { discardDialog, redriveDialog } from './acts.js';
import { filterError, tabs } from './causes.js';

const PAGE = 50;

/** @param {string} queue @param {string} filter */
const matchesOtherQueues = async (queue, filter) => (await findLetters({ q: `(${filter}) -queue:${quoted(queue)}`, limit: 1, payload: 'no' })).letters.length > 0;

/** @type {Screen} */
export async function letters(_, query) {
  const { q, after, pick } = query;
  /** @type {Page} */
  let page = { letters: [], count: 0, next: null, complete: true, looked_at: 0 };
  let error;
  try {
    page = await findLetters({ q, cursor: after, limit: PAGE, total: 'yes' });
  } catch (problem) {
    error = `${filterError(problem)} Words: queue, reason, error, age, died, redrives, version, expires, message, worker, header.NAME, payload.PATH …`;
  }
  const { total = 0 } = page, queue = page.letters[0]?.queue, one = queue != null && page.letters.every((l) => l.queue === queue), filter = pick || q || '';
  const isSpread = !one || (!!q?.trim() && total > page.letters.length && await matchesOtherQueues(queue, q));
  const said = num(total), off = isSpread && 'These letters are of several queues: add queue:NAME', canAct = pick ? one : !isSpread;
  const title = error ? 'The filter has a mistake' : q ? `${count(total, 'letter')} ${total === 1 ? 'matches' : 'match'}` : count(total, 'dead letter');
  return [
    h('h1', {}, title), tabs('letters', q),
    filterBox({ q, error, hint: 'error:Timeout* age:>2h', examples: ['queue:orders age:<1h', 'payload.currency:EUR', 'redrives:>=2'] }),
    q && total > 0 && acts(
      act('redrive', `Redrive ${said} …`, { key: 'r', main: true, off }),
      act('discard', `Discard ${said} …`, { key: 'd', off }),
      off ? [act('export', 'Export', { off }), h('span', { class: 'soft' }, off)] : exportButton('letters.ndjson', () => exportFile(queue, q))),
    !error && lettersTable(page, { total: said, filter: q ?? '', canAct: one }),
    canAct && query.do === 'redrive' && await redriveDialog({ queue, filter }), canAct && query.do === 'discard' && await discardDialog({ queue, filter })];
}
