import type { ListedQueue, Schema } from '../api/types';
import { term } from '../lib/filter';
import { humanize, number } from '../lib/format';
import { href } from '../state/route';
import { Badge, QueueLink, type Tone } from './basics';
import { Bars } from './charts';
import { Compared, DeclaredObjectives, deaths, finishTime } from './objectives';
import { Table } from './table';

export const isBreakerOpen = ({ breaker }: ListedQueue) => breaker != null && breaker.state !== 'closed';
export const slowdownSentence = ({ slowdown }: Pick<ListedQueue, 'slowdown'>) =>
  slowdown && `${slowdown.summary[0].toUpperCase()}${slowdown.summary.slice(1)}. `;
export const causesHref = (queue: string) => href('causes', '', { q: term('queue', queue) });

export const HEALTH_TONES: Record<Schema['Health']['state'], Tone> = {
  healthy: 'good',
  paused: 'warn',
  degraded: 'warn',
  stalled: 'bad',
  failing: 'bad',
};

export const isUnhealthy = ({ health }: ListedQueue) => health.state !== 'healthy' && health.state !== 'paused';

export const QueueBadge = ({ queue: { deleted_at, health } }: { queue: ListedQueue }) =>
  deleted_at ? <Badge>Deleted</Badge> : <Badge tone={HEALTH_TONES[health.state]}>{humanize(health.state)}</Badge>;

const StateBadges = ({ queue }: { queue: ListedQueue }) => (
  <>
    <QueueBadge queue={queue} />
    {queue.unseen_failures && <small className="block">Failures unseen</small>}
  </>
);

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
              <StateBadges queue={q} />
              {q.objectives && <DeclaredObjectives {...q.objectives} />}
            </div>
          </>
        ),
      },
      { title: 'State', className: 'wide', sort: 'harm', cell: (q) => <StateBadges queue={q} /> },
      { title: 'Ready', className: 'number', sort: 'ready', cell: (q) => number(q.counts.ready) },
      { title: 'In progress', className: 'number wide', cell: (q) => number(q.counts.processing) },
      { title: 'Scheduled', className: 'number wide', cell: (q) => number(q.scheduled ?? 0) },
      { title: 'Blocked', className: 'number wide', cell: (q) => number(q.counts.held + q.counts.parked) },
      {
        title: 'Retrying',
        className: 'number',
        cell: (q) => <CausesLink queue={q.queue} total={q.retrying} isBad={q.health.state === 'failing'} />,
      },
      { title: 'Dead', className: 'number', sort: 'dead', cell: (q) => <CausesLink queue={q.queue} total={q.dead_letters} isBad /> },
      { title: 'Oldest', className: 'number wide', cell: (q) => q.objectives && <Compared {...finishTime(q.objectives)} /> },
      { title: 'Dead, 1 h', className: 'number wide', cell: (q) => q.objectives && <Compared {...deaths(q.objectives)} /> },
      { title: 'Dead, 24 h', className: 'wide', cell: (q) => <Bars values={q.deaths_by_hour} label="Dead letters in the last 24 hours" /> },
    ]}
  />
);
