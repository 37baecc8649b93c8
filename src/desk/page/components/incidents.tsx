// A queue's open incidents, and the snooze of its alerts.
import type { ListedQueue, Schema } from '../api/types';
import { count, sentence } from '../lib/format';
import { href } from '../state/route';
import { Badge, Card, Notice, Time, type Tone } from './basics';

type Incident = Schema['Incident'];
type Snoozable = Pick<ListedQueue, 'health' | 'alerts_snoozed_until'>;

const NAMED_MAX = 3;

const KINDS: Record<Incident['kind'], { label: string; tone: Tone }> = {
  late: { label: 'Late', tone: 'bad' },
  dying: { label: 'Dying', tone: 'bad' },
  silent: { label: 'Silent', tone: 'bad' },
  schedule: { label: 'Schedule', tone: 'warn' },
  unattended: { label: 'Unattended', tone: 'warn' },
};

export const incidentsOf = ({ health }: Pick<ListedQueue, 'health'>) => health.incidents ?? [];

const newestFirst = (queue: Snoozable) => [...incidentsOf(queue)].reverse();

export const SnoozeSentence = ({ alerts_snoozed_until: until }: Snoozable) =>
  until ? (
    <>
      Alerts are snoozed until <Time at={until} exact />.{' '}
    </>
  ) : null;

const IncidentItem = ({ kind, summary, since, ends_when, cause, error }: Incident) => (
  <li>
    <div>
      <Badge tone={KINDS[kind].tone}>{KINDS[kind].label}</Badge> <b>{sentence(summary)}</b>
      <p>
        {cause && (
          <>
            <a href={href('cause', cause)}>{error || 'View the cause'}</a>.{' '}
          </>
        )}
        Open since <Time at={since} exact />.
      </p>
      <p>Ends when {ends_when}.</p>
    </div>
  </li>
);

export const IncidentsCard = (queue: Snoozable) => (
  <Card title="Incidents">
    {queue.alerts_snoozed_until && (
      <Notice tone="warn">
        <SnoozeSentence {...queue} />
        Any incident that outlasts the snooze is reported then.
      </Notice>
    )}
    <ul className="items incidents">
      {newestFirst(queue).map((incident) => (
        <IncidentItem key={incident.id} {...incident} />
      ))}
    </ul>
  </Card>
);

/** For the overview: a line for each of the newest incidents. Every broken schedule is named. */
export function IncidentLines({ incidents, isBrief }: { incidents: Incident[]; isBrief: boolean }) {
  const named = [...incidents].reverse().filter(({ kind }, index) => index < NAMED_MAX || kind === 'schedule');
  return (
    <>
      {named.map(({ id, kind, summary, since }) => (
        <span key={id}>
          <b>{KINDS[kind].label}</b> since <Time at={since} exact />
          {(!isBrief || kind === 'schedule') && `: ${summary}`}.{' '}
        </span>
      ))}
      {incidents.length > named.length && `${count(incidents.length - named.length, 'older incident')}. `}
    </>
  );
}
