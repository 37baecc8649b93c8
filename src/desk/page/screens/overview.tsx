// Everything that is unresolved, however old and the most harmful first, followed by the traffic and the queues.
import type { ReactNode } from 'react';
import { get, optional } from '../api/client';
import type { Group, Job, ListedQueue } from '../api/types';
import { Badge, Card, PageHeader, Time } from '../components/basics';
import { CauseBadge, CauseTitle, causeCounts, isFailing } from '../components/causes';
import { History, loadHistory } from '../components/charts';
import { Actions } from '../components/dialog';
import { IncidentLines, SnoozeSentence, incidentsOf } from '../components/incidents';
import { JobBadge, jobHref, jobName, jobSummary, loadRunningJobs, loadWaitingJobs } from '../components/jobs';
import { QueueBadge, QueueTable, isUnhealthy, slowdownSentence } from '../components/queues';
import { defineScreen, type Loaded } from '../components/screen';
import { isFolded } from '../components/temporary';
import { term } from '../lib/filter';
import { count, number, sentence } from '../lib/format';
import { withoutPackage } from '../lib/title';
import { href, type Route } from '../state/route';
import { CREATE_QUEUE } from './queues';
import { SourceBadge, loadSources, sourceProblems } from './sources';

const ROWS = 12;
const LARGEST_CAUSES = 5;
/** With more queues, the server keeps no server-wide history. */
const HISTORY_QUEUES_MAX = 1000;
const QUEUES_MAX = 50;
const FAILING_CAUSES_MAX = 50;

/** The newest causes, preceded by the largest ones if not all fit. */
async function causesIn(state: string) {
  const q = `state:${state} count:>=1`;
  const newest = await get('/groups', { q, limit: ROWS });
  if (newest.total <= ROWS) return newest;
  const { groups: largest } = await get('/groups', { q, sort: 'count', limit: LARGEST_CAUSES });
  const others = newest.groups.filter((group) => !largest.some(({ key }) => key === group.key));
  return { ...newest, groups: [...largest, ...others].slice(0, ROWS) };
}

async function load({ query: { sort = 'harm', range } }: Route) {
  const [byHarm, sorted, troubled, { groups: ranked }, open, acknowledged, jobs, running, doctor, history, external] = await Promise.all([
    get('/queues', { sort: 'harm', limit: QUEUES_MAX, policy: 'no', objectives: true }),
    sort === 'harm' ? null : get('/queues', { sort, limit: QUEUES_MAX, policy: 'no', objectives: true }),
    get('/queues', { sort: 'trouble', limit: QUEUES_MAX, policy: 'no' }),
    get('/groups', { retrying: true, sort: 'failing', limit: FAILING_CAUSES_MAX }),
    causesIn('open'),
    causesIn('acknowledged'),
    loadWaitingJobs(),
    loadRunningJobs(),
    get('/doctor', { limit: 1 }),
    loadHistory(undefined, range),
    optional(loadSources()),
  ]);
  const findings = doctor.findings.filter(({ queue, severity }) => !queue && severity === 'critical');
  const sources = external?.sources.filter((source) => sourceProblems(source).length > 0) ?? [];
  const unhealthy = byHarm.queues.filter((queue) => isUnhealthy(queue) || incidentsOf(queue).length > 0);
  // The reason of a degraded queue says more than its cause: it names the host, version or message.
  const failing = ranked.filter(
    (group) => isFailing(group) && !unhealthy.some(({ health }) => health.state === 'degraded' && health.cause === group.key),
  );
  const withoutFailing = ({ groups, total }: typeof open, state: string) => ({
    groups: groups.filter((group) => !failing.some(({ key }) => key === group.key)),
    total: total - failing.filter((group) => group.state === state && group.count > 0).length,
  });
  const causes = { failing, open: withoutFailing(open, 'open'), acknowledged: withoutFailing(acknowledged, 'acknowledged') };
  return { queues: sorted ?? byHarm, unhealthy, sources, troubled, ...causes, jobs, running, findings, history };
}

const Item = ({ badge, link, title, children }: { badge: ReactNode; link: string; title: ReactNode; children: ReactNode }) => (
  <li>
    <div>
      <a href={link}>{title}</a>
      <p>{children}</p>
    </div>
    {badge}
  </li>
);

const CauseItem = ({ group, among }: { group: Group; among: Group[] }) => (
  <Item badge={<CauseBadge group={group} />} link={href('cause', group.key)} title={<CauseTitle group={group} among={among} />}>
    {causeCounts(group)} in {group.queue}
    {group.culprit && `, ${withoutPackage(group.culprit)}`}.{' '}
    {isFailing(group) ? (
      <>
        Failing since <Time at={group.retrying?.failing_since} exact />.
      </>
    ) : (
      <>
        First seen <Time at={group.first_seen} />, last seen <Time at={group.last_seen} />.
      </>
    )}{' '}
    {group.owner ? `Assigned to ${group.owner}.` : 'Unassigned.'}
  </Item>
);

function CauseItems({ groups, total, state }: { groups: Group[]; total: number; state: string }) {
  return (
    <>
      {groups.map((group) => (
        <CauseItem key={group.key} group={group} among={groups} />
      ))}
      {total > groups.length && (
        <li>
          <a href={href('causes', '', { q: `state:${state}` })}>{count(total - groups.length, `more ${state} cause`)}</a>
        </li>
      )}
    </>
  );
}

const JobItem = ({ job }: { job: Job }) => (
  <Item badge={<JobBadge job={job} />} link={jobHref(job)} title={`${jobName(job)} of ${job.queue}`}>
    {jobSummary(job)}
  </Item>
);

const ATTENTION = {
  paused: 'Paused',
  breaker_open: 'Breaker open',
  no_workers: 'No workers',
  expiring: 'Expiring',
  source: 'Check source',
  slowed: 'Slowed',
};

function QueueItem({ queue: listed }: { queue: ListedQueue }) {
  const { queue, health, attention = [], paused, counts, no_worker_since, soonest_expiry } = listed;
  const hasIncidents = incidentsOf(listed).length > 0;
  const hasVerdict = isUnhealthy(listed) || hasIncidents;
  const badge = hasVerdict ? <QueueBadge queue={listed} /> : <Badge tone="warn">{ATTENTION[attention[0]]}</Badge>;
  const isExpiring = !hasVerdict && attention[0] === 'expiring';
  const link = isExpiring ? href('letters', '', { q: `${term('queue', queue)} expires:<24h` }) : href('queue', queue);
  return (
    <Item badge={badge} link={link} title={queue}>
      <IncidentLines {...listed} />
      {hasVerdict && !hasIncidents && (
        <>
          {sentence(health.reason)} Since <Time at={health.since} exact />.{' '}
        </>
      )}
      {paused && (
        <>
          Paused by {paused.by} <Time at={paused.since} />.{' '}
        </>
      )}
      <SnoozeSentence {...listed} />
      {slowdownSentence(listed)}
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
      {!hasVerdict && counts.ready > 0 && `${count(counts.ready, 'message is', 'messages are')} ready.`}
    </Item>
  );
}

/** In the order of `queues`, with a failing queue shown as its failing causes, after its incidents. Then the remaining causes. */
function harmItems(queues: ListedQueue[], causes: Group[]) {
  const items = queues.flatMap((queue): (ListedQueue | Group)[] => {
    const own = causes.filter((group) => group.queue === queue.queue);
    if (queue.health.state !== 'failing' || own.length === 0) return [queue];
    return incidentsOf(queue).length > 0 ? [queue, ...own] : own;
  });
  return [...new Set([...items, ...causes])].map((item) =>
    'health' in item ? <QueueItem key={`queue ${item.queue}`} queue={item} /> : <CauseItem key={item.key} group={item} among={causes} />,
  );
}

const Welcome = () => (
  <>
    <PageHeader title="No queues yet" actions={<Actions actions={[CREATE_QUEUE]} />}>
      A queue is also created by its first message, over HTTP, or by a RabbitMQ, Amazon SQS or Pub/Sub client.
    </PageHeader>
    <Card title="From the command line">
      <pre>{'nixie enqueue emails hello\nnixie work emails -- cat'}</pre>
    </Card>
  </>
);

function View(data: Loaded<typeof load>) {
  const { queues, unhealthy, sources, troubled, failing, open, acknowledged, jobs, running, findings, history } = data;
  // Only administrators can list sources. Other roles see the source's queue instead.
  const isListedElsewhere = ({ queue, attention }: ListedQueue) =>
    unhealthy.some((other) => other.queue === queue) || (attention?.join() === 'source' && sources.some(({ name }) => name === queue));
  const listed = troubled.queues.filter((queue) => queue.attention && !isListedElsewhere(queue));
  const troubledTotal = (troubled.attention_total ?? 0) - troubled.queues.filter(isListedElsewhere).length;
  const harm = harmItems(unhealthy, failing);
  const total = harm.length + open.total + acknowledged.total + troubledTotal + jobs.length + findings.length + sources.length;
  if (!queues.total && !total) return <Welcome />;
  return (
    <>
      <PageHeader title={total ? `${count(total, 'item needs', 'items need')} attention` : 'Nothing needs attention'}>
        {total === 0 && 'There are no unresolved causes, paused queues or stopped redrives.'}
      </PageHeader>
      {total > 0 && (
        <Card>
          <ul className="items">
            {findings.map(({ fact }) => (
              <Item key={fact} badge={<Badge tone="bad">Critical</Badge>} link={href('doctor')} title="Server">
                {sentence(fact)}
              </Item>
            ))}
            {harm}
            {sources.map((source) => (
              <Item key={source.name} badge={<SourceBadge {...source} />} link={href('sources')} title={`Source ${source.name}`}>
                {sourceProblems(source).join(' ')}
              </Item>
            ))}
            <CauseItems {...open} state="open" />
            {jobs.map((job) => (
              <JobItem key={job.id} job={job} />
            ))}
            {listed.map((queue) => (
              <QueueItem key={queue.queue} queue={queue} />
            ))}
            {troubledTotal > listed.length && (
              <li>
                <a href={href('queues', '', { sort: 'trouble' })}>{count(troubledTotal - listed.length, 'more queue')}</a>
              </li>
            )}
            <CauseItems {...acknowledged} state="acknowledged" />
          </ul>
        </Card>
      )}
      {running.length > 0 && (
        <Card title="Running redrives">
          <ul className="items">
            {running.map((job) => (
              <JobItem key={job.id} job={job} />
            ))}
          </ul>
        </Card>
      )}
      {history && queues.total! <= HISTORY_QUEUES_MAX && <History {...history} />}
      <Card title="Queues" aside={<a href={href('queues')}>View all {number(queues.total ?? 0)}</a>}>
        <QueueTable queues={queues.queues.filter((queue) => !isFolded(queue)).slice(0, ROWS)} />
      </Card>
    </>
  );
}

export const Overview = defineScreen(load, View);
