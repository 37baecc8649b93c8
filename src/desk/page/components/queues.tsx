import type { ListedQueue } from '../api/types';
import { term } from '../lib/filter';
import { number } from '../lib/format';
import { href } from '../state/route';
import { Badge, QueueLink } from './basics';
import { Bars } from './charts';
import { Table } from './table';
import { isTemporary } from './temporary';

export const isBreakerOpen = ({ breaker }: ListedQueue) => breaker != null && breaker.state !== 'closed';
export const isQuietTemporary = (queue: ListedQueue) => isTemporary(queue.queue) && !queue.dead_letters && !queue.attention;
export const slowdownSentence = ({ slowdown }: Pick<ListedQueue, 'slowdown'>) =>
  slowdown && `${slowdown.summary[0].toUpperCase()}${slowdown.summary.slice(1)}. `;
export const causesHref = (queue: string) => href('causes', '', { q: term('queue', queue) });

export function QueueBadge({ queue }: { queue: ListedQueue }) {
  if (queue.deleted_at) return <Badge>Deleted</Badge>;
  if (queue.paused) return <Badge tone="warn">Paused</Badge>;
  if (isBreakerOpen(queue)) return <Badge tone="bad">Breaker open</Badge>;
  if (queue.slowdown) return <Badge tone="warn">Slowed</Badge>;
  if (queue.attention?.includes('source')) return <Badge tone="warn">Check source</Badge>;
  if (queue.no_worker_since) return <Badge tone="warn">No workers</Badge>;
  return queue.dead_letters ? <Badge tone="bad">Dead letters</Badge> : <Badge tone="good">Healthy</Badge>;
}

export const QueueTable = ({ queues, defaultSort }: { queues: ListedQueue[]; defaultSort?: string }) => (
  <Table
    label="Queues"
    rows={queues}
    rowKey={(q) => q.queue}
    defaultSort={defaultSort}
    empty="No queues found."
    columns={[
      { title: 'Queue', className: 'grow', sort: 'name', cell: (q) => <QueueLink name={q.queue} /> },
      { title: 'State', cell: (q) => <QueueBadge queue={q} /> },
      { title: 'Ready', className: 'number', sort: 'ready', cell: (q) => number(q.counts.ready) },
      { title: 'In progress', className: 'number wide', cell: (q) => number(q.counts.processing) },
      { title: 'Delayed', className: 'number wide', cell: (q) => number(q.counts.pending - q.counts.ready - q.counts.held) },
      { title: 'Blocked', className: 'number wide', cell: (q) => number(q.counts.held + q.counts.parked) },
      {
        title: 'Dead',
        className: 'number',
        sort: 'dead',
        cell: (q) =>
          q.dead_letters ? (
            <a className="bad" href={causesHref(q.queue)}>
              {number(q.dead_letters)}
            </a>
          ) : (
            0
          ),
      },
      { title: 'Dead, 24 h', className: 'wide', cell: (q) => <Bars values={q.deaths_by_hour} label="Dead letters in the last 24 hours" /> },
    ]}
  />
);
