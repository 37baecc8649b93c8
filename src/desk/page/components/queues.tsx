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

/** Messages are ready, and nothing delivers them although the queue is not paused. */
export const isStalled = ({ attention = [], counts }: ListedQueue) =>
  counts.ready > 0 && (attention.includes('no_workers') || attention.includes('breaker_open'));

export function QueueBadge({ queue }: { queue: ListedQueue }) {
  if (queue.deleted_at) return <Badge>Deleted</Badge>;
  if (queue.paused) return <Badge tone="warn">Paused</Badge>;
  if (isBreakerOpen(queue)) return <Badge tone="bad">Breaker open</Badge>;
  if (queue.slowdown) return <Badge tone="warn">Slowed</Badge>;
  if (queue.failing_causes) return <Badge tone="bad">Failing</Badge>;
  if (queue.attention?.includes('source')) return <Badge tone="warn">Check source</Badge>;
  if (queue.no_worker_since) return <Badge tone={isStalled(queue) ? 'bad' : 'warn'}>No workers</Badge>;
  if (queue.dead_letters) return <Badge tone="bad">Dead letters</Badge>;
  return queue.retrying ? <Badge tone="info">Retrying</Badge> : <Badge tone="good">Healthy</Badge>;
}

const CausesLink = ({ queue, total, isBad }: { queue: string; total?: number; isBad: boolean }) =>
  total ? (
    <a className={isBad ? 'bad' : undefined} href={causesHref(queue)}>
      {number(total)}
    </a>
  ) : (
    0
  );

export const QueueTable = ({ queues }: { queues: ListedQueue[] }) => (
  <Table
    label="Queues"
    rows={queues}
    rowKey={(q) => q.queue}
    defaultSort="harm"
    empty="No queues found."
    columns={[
      {
        title: 'Queue',
        className: 'grow',
        sort: 'name',
        cell: (q) => (
          <>
            <QueueLink name={q.queue} />
            <div className="narrow">
              <QueueBadge queue={q} />
            </div>
          </>
        ),
      },
      { title: 'State', className: 'wide', sort: 'harm', cell: (q) => <QueueBadge queue={q} /> },
      { title: 'Ready', className: 'number', sort: 'ready', cell: (q) => number(q.counts.ready) },
      { title: 'In progress', className: 'number wide', cell: (q) => number(q.counts.processing) },
      { title: 'Scheduled', className: 'number wide', cell: (q) => number(q.scheduled ?? 0) },
      { title: 'Blocked', className: 'number wide', cell: (q) => number(q.counts.held + q.counts.parked) },
      {
        title: 'Retrying',
        className: 'number',
        cell: (q) => <CausesLink queue={q.queue} total={q.retrying} isBad={Boolean(q.failing_causes)} />,
      },
      { title: 'Dead', className: 'number', sort: 'dead', cell: (q) => <CausesLink queue={q.queue} total={q.dead_letters} isBad /> },
      { title: 'Dead, 24 h', className: 'wide', cell: (q) => <Bars values={q.deaths_by_hour} label="Dead letters in the last 24 hours" /> },
    ]}
  />
);
