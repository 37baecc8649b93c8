// All queues and their settings, side by side.
/** @import { Queue, Screen } from '../../types.js' */
import { get } from '../api.js';
import { stateOf } from '../queues.js';
import { attempts } from '../settings.js';
import { h, more, same, table, to, word } from '../ui.js';
import { count, span } from '../words.js';

const PAGE = 50;
/** @type {Record<string, string>} */
const orders = { none: 'any', block: 'kept', park: 'kept, parks' };

/** @type {Screen} */
export async function queues(_, { name = '', after }) {
  /** @type {{ queues: Queue[], total: number }} */
  const { queues: list, total } = await get('/queues', { sort: 'name', name, after, limit: PAGE });
  const find = (/** @type {SubmitEvent} */ e) => {
    e.preventDefault();
    location.hash = same({ name: String(new FormData(/** @type {HTMLFormElement} */ (e.target)).get('name')).trim(), after: null });
  };
  return [
    h('h1', {}, count(total, 'queue'), name && ` with ${name}`), more(),
    (total > 10 || name) && h('form', { class: 'filter', role: 'search', onsubmit: find }, h('label', { for: 'q' }, 'Name'), h('input', { id: 'q', name: 'name', type: 'search', value: name, autocomplete: 'off', placeholder: 'a part of it' }), h('button', {}, 'Find')),
    table({
      label: 'Queues', rows: list, id: (q) => q.queue, empty: name ? 'No queue has that in its name.' : 'A queue is there as soon as a message is sent to it.',
      cols: [
        { title: 'queue', kind: 'name', cell: (q) => h('a', { href: to(['queue', q.queue]) }, q.queue) },
        { title: 'state', kind: 'state', cell: (q) => word(stateOf(q)) },
        { title: 'owner', cell: (q) => q.policy.owner ?? h('span', { class: 'soft' }, 'nobody') },
        { title: 'tries', kind: 'n', cell: (q) => attempts(q.policy) },
        { title: 'lease', kind: 'n', cell: (q) => span(q.policy.lease_seconds) },
        { title: 'order', cell: (q) => orders[q.policy.order] ?? q.policy.order },
        { title: 'dead kept', cell: (q) => (q.policy.retention.dead_seconds ? span(q.policy.retention.dead_seconds) : 'for ever') },
        { title: 'alerts', cell: (q) => (q.policy.alerts?.length ? 'yes' : h('span', { class: 'soft' }, 'none')) },
      ],
    }),
    h('p', { class: 'pages' }, after && h('a', { href: same({ after: null }) }, 'First page'), list.length === PAGE && h('a', { href: same({ after: list[PAGE - 1].queue }) }, 'Next'))];
}
