// The rows of the overview: a problem, the queues that it affects, and the next step.
import type { ReactNode } from 'react';
import type { Group, ListedQueue } from '../api/types';
import { term } from '../lib/filter';
import { count, sentence } from '../lib/format';
import { causesIn, incidentsIn, type Affected, type Condition, type Problem } from '../lib/problems';
import { withoutPackage } from '../lib/title';
import { href } from '../state/route';
import { Badge, QueueLink, Time } from './basics';
import { CauseBadge, CauseTitle, causeCounts, isFailing, retryingOf } from './causes';
import { IncidentLines, SnoozeSentence } from './incidents';
import { QueueBadge, isUnhealthy, slowdownSentence } from './queues';

const QUEUES_SHOWN_MAX = 4;

const CONDITIONS: Record<Exclude<Condition, 'verdict'>, { badge: string; title: string; step: string }> = {
  no_workers: { badge: 'No workers', title: 'No workers', step: 'Start a worker.' },
  paused: { badge: 'Paused', title: 'Paused', step: 'Resume the queue once the reason for its pause is over.' },
  silent: { badge: 'Silent', title: 'Nothing succeeds', step: 'Check the producers and the workers.' },
  breaker_open: {
    badge: 'Breaker open',
    title: 'The circuit breaker is open',
    step: 'Repair the dependency. The breaker then closes by itself.',
  },
  slowed: { badge: 'Slowed', title: 'Retries are held back', step: 'Fix the failures. The queue then resumes by itself.' },
  expiring: { badge: 'Expiring', title: 'Dead letters expire soon', step: 'Redrive or export those that you need.' },
  source: { badge: 'Check source', title: 'A source needs attention', step: 'Ask an administrator to check the source.' },
};

export function Row(props: { title: ReactNode; link: string; badge: ReactNode; step?: ReactNode; children: ReactNode }) {
  return (
    <li className="problem">
      <a href={props.link}>{props.title}</a>
      {props.children}
      {props.step && (
        <p className="next-step">
          <b>Next:</b> {props.step}
        </p>
      )}
      {props.badge}
    </li>
  );
}

const CauseFacts = ({ group, isLinked, hasTime }: { group: Group; isLinked: boolean; hasTime: boolean }) => (
  <>
    {isLinked ? <a href={href('cause', group.key)}>{causeCounts(group)}</a> : causeCounts(group)}
    {group.distinction && ` [${group.distinction}]`}
    {group.culprit && `, in ${withoutPackage(group.culprit)}`}.{' '}
    {hasTime && isFailing(group) && (
      <>
        Failing since <Time at={group.retrying?.failing_since} exact />.{' '}
      </>
    )}
    {hasTime && !isFailing(group) && (
      <>
        Last seen <Time at={group.last_seen} />.{' '}
      </>
    )}
    {group.owner && `Assigned to ${group.owner}. `}
  </>
);

function QueueFacts({ queue, isExplained }: { queue: ListedQueue; isExplained: boolean }) {
  const { health, attention = [], paused, counts, no_worker_since, soonest_expiry } = queue;
  const hasVerdict = isUnhealthy(queue) || isExplained;
  return (
    <>
      {isUnhealthy(queue) && !isExplained && (
        <>
          {sentence(health.reason)} Since <Time at={health.since} exact />.{' '}
        </>
      )}
      {paused && (
        <>
          Paused by {paused.by} <Time at={paused.since} />.{' '}
        </>
      )}
      {!isExplained && slowdownSentence(queue)}
      {attention.includes('source') && 'Its source is paused or failing, or reports a stuck consumer group. '}
      {!hasVerdict && attention.includes('no_workers') && (
        <>
          No worker since <Time at={no_worker_since} exact />.{' '}
        </>
      )}
      {attention.includes('expiring') && (
        <>
          Retention deletes the next dead letter <Time at={soonest_expiry} />.{' '}
        </>
      )}
      {!hasVerdict && counts.ready > 0 && `${count(counts.ready, 'message is', 'messages are')} ready. `}
    </>
  );
}

function AffectedLine({ problem, affected: { name, queue, incidents, causes } }: { problem: Problem; affected: Affected }) {
  const isError = 'error' in problem.subject;
  return (
    <p>
      {problem.key !== `verdict ${name}` && (
        <>
          <QueueLink name={name} />:{' '}
        </>
      )}
      {queue && <QueueFacts queue={queue} isExplained={incidents.length > 0 || (isError && causes.length > 0)} />}
      {causes.map((group) => (
        <CauseFacts
          key={group.key}
          group={group}
          isLinked={!isError || causesIn(problem).length > 1}
          hasTime={isError && incidents.length === 0}
        />
      ))}
      <IncidentLines incidents={incidents} isBrief={isError && problem.affected.length > 1} />
      {queue && <SnoozeSentence {...queue} />}
    </p>
  );
}

function stepOf(problem: Problem): ReactNode {
  const declared = incidentsIn(problem).at(-1)?.next_step;
  if (declared)
    return sentence(declared)
      .split('`')
      .map((text, index) => (index % 2 ? <code key={index}>{text}</code> : text));
  if ('condition' in problem.subject) {
    const { condition } = problem.subject;
    if (condition !== 'verdict') return CONDITIONS[condition].step;
    const isStalled = problem.affected[0].queue?.health.state === 'stalled';
    return isStalled ? 'Restart workers that hang, or add more.' : 'Check what the reason names. The queue has the details.';
  }
  const causes = causesIn(problem);
  if (problem.stage === 'acknowledged') return 'Redrive its dead letters once the fix is deployed.';
  if (causes.some((group) => group.count > 0)) return 'Fix the cause, and then redrive or discard its dead letters.';
  return causes.some(retryingOf)
    ? 'Fix the cause. The retrying messages then continue by themselves, unless they have expired.'
    : 'Fix the cause.';
}

function headingOf(problem: Problem, among: Group[]): { title: ReactNode; link: string } {
  const { subject, affected } = problem;
  const [{ name }] = affected;
  if ('error' in subject) {
    const [first] = causesIn(problem);
    const title = first ? <CauseTitle group={{ ...first, distinction: undefined }} among={among} /> : subject.error;
    return { title, link: href('cause', subject.cause) };
  }
  const title = subject.condition === 'verdict' ? name : CONDITIONS[subject.condition].title;
  if (affected.length > 1) return { title, link: href('queues', '', { sort: 'trouble' }) };
  if (subject.condition === 'expiring') return { title, link: href('letters', '', { q: `${term('queue', name)} expires:<24h` }) };
  return { title, link: href('queue', name) };
}

function ProblemBadge({ problem }: { problem: Problem }) {
  const [{ queue }] = problem.affected;
  const [cause] = causesIn(problem);
  if (incidentsIn(problem).length > 0) return <Badge tone="bad">Incident</Badge>;
  if ('error' in problem.subject && cause) return <CauseBadge group={cause} />;
  const condition = 'condition' in problem.subject ? problem.subject.condition : 'verdict';
  if (condition === 'verdict' || isUnhealthy(queue!)) return <QueueBadge queue={queue!} />;
  return <Badge tone="warn">{CONDITIONS[condition].badge}</Badge>;
}

/** `among` are the causes of all listed problems. */
export function ProblemRow({ problem, among }: { problem: Problem; among: Group[] }) {
  const hidden = problem.affected.slice(QUEUES_SHOWN_MAX);
  return (
    <Row {...headingOf(problem, among)} badge={<ProblemBadge problem={problem} />} step={stepOf(problem)}>
      {problem.affected.slice(0, QUEUES_SHOWN_MAX).map((affected) => (
        <AffectedLine key={affected.name} problem={problem} affected={affected} />
      ))}
      {hidden.length > 0 && (
        <p>
          Also in{' '}
          {hidden.map(({ name }, index) => (
            <span key={name}>
              {index > 0 && ', '}
              <QueueLink name={name} />
            </span>
          ))}
          .
        </p>
      )}
    </Row>
  );
}
