// Every unresolved problem, however old and the paged ones first, followed by the traffic and the queues.
import { get, optional } from '../api/client';
import type { Job, ListedQueue } from '../api/types';
import { Badge, Card, PageHeader } from '../components/basics';
import { isFailing } from '../components/causes';
import { History, loadHistory } from '../components/charts';
import { Actions } from '../components/dialog';
import { incidentsOf } from '../components/incidents';
import { JobBadge, jobHref, jobName, jobSummary, loadRunningJobs, loadWaitingJobs } from '../components/jobs';
import { ProblemRow, Row } from '../components/problems';
import { QueueTable, isUnhealthy } from '../components/queues';
import { defineScreen, type Loaded } from '../components/screen';
import { isFolded } from '../components/temporary';
import { count, number, sentence } from '../lib/format';
import { causesIn, findProblems, type Stage } from '../lib/problems';
import { href, type Route } from '../state/route';
import { CREATE_QUEUE } from './queues';
import { SourceBadge, loadSources, sourceProblems, type Source } from './sources';

const ROWS = 12;
const LARGEST_CAUSES = 5;
/** With more queues, the server keeps no server-wide history. */
const HISTORY_QUEUES_MAX = 1000;
const QUEUES_MAX = 50;
const FAILING_CAUSES_MAX = 50;

/** The newest causes, preceded by the largest ones if not all fit. */
async function loadCauses(state: string) {
  const q = `state:${state} count:>=1`;
  const newest = await get('/groups', { q, limit: ROWS });
  if (newest.total <= ROWS) return newest;
  const { groups: largest } = await get('/groups', { q, sort: 'count', limit: LARGEST_CAUSES });
  const others = newest.groups.filter((group) => !largest.some(({ key }) => key === group.key));
  return { ...newest, groups: [...largest, ...others].slice(0, ROWS) };
}

async function load({ query: { sort = 'harm', range } }: Route) {
  const [byHarm, sorted, troubled, { groups: retrying }, open, acknowledged, jobs, running, doctor, history, external] = await Promise.all([
    get('/queues', { sort: 'harm', limit: QUEUES_MAX, policy: 'no', objectives: true }),
    sort === 'harm' ? null : get('/queues', { sort, limit: QUEUES_MAX, policy: 'no', objectives: true }),
    get('/queues', { sort: 'trouble', limit: QUEUES_MAX, policy: 'no' }),
    get('/groups', { retrying: true, sort: 'failing', limit: FAILING_CAUSES_MAX }),
    loadCauses('open'),
    loadCauses('acknowledged'),
    loadWaitingJobs(),
    loadRunningJobs(),
    get('/doctor', { limit: 1 }),
    loadHistory(undefined, range),
    optional(loadSources()),
  ]);
  const findings = doctor.findings.filter(({ queue, severity }) => !queue && severity === 'critical');
  const sources = external?.sources.filter((source) => sourceProblems(source).length > 0) ?? [];
  const unhealthy = byHarm.queues.filter((queue) => isUnhealthy(queue) || incidentsOf(queue).length > 0);
  // Only administrators can list sources. Other roles see the source's queue instead.
  const isListedElsewhere = ({ queue, attention }: ListedQueue) =>
    unhealthy.some((other) => other.queue === queue) || (attention?.join() === 'source' && sources.some(({ name }) => name === queue));
  const flagged = troubled.queues.filter((queue) => queue.attention && !isListedElsewhere(queue));
  const failing = retrying.filter(isFailing);
  const problems = findProblems({ unhealthy, flagged, retrying, failing, open: open.groups, acknowledged: acknowledged.groups });
  const unlistedCauses = ({ groups, total }: typeof open, state: string) =>
    total - new Set([...groups, ...failing.filter((group) => group.state === state && group.count > 0)].map(({ key }) => key)).size;
  const unlisted = {
    open: unlistedCauses(open, 'open'),
    acknowledged: unlistedCauses(acknowledged, 'acknowledged'),
    queues: (troubled.attention_total ?? 0) - troubled.queues.filter(isListedElsewhere).length - flagged.length,
  };
  return { queues: sorted ?? byHarm, problems, unlisted, sources, jobs, running, findings, history };
}

const JobRow = ({ job, step }: { job: Job; step?: string }) => (
  <Row badge={<JobBadge job={job} />} link={jobHref(job)} title={`${jobName(job)} of ${job.queue}`} step={step}>
    <p>{jobSummary(job)}</p>
  </Row>
);

const More = ({ total, link, noun }: { total: number; link: string; noun: string }) =>
  total > 0 ? (
    <li>
      <a href={link}>{count(total, `more ${noun}`)}</a>
    </li>
  ) : null;

/** Sources that fail with one error share a row. */
function SourceRows({ sources }: { sources: Source[] }) {
  return groupSources(sources).map((same) => (
    <Row
      key={same[0].name}
      badge={<SourceBadge {...same[0]} />}
      link={href('sources')}
      title={`${same.length > 1 ? 'Sources' : 'Source'} ${same.map(({ name }) => name).join(', ')}`}
      step={same[0].paused ? 'Resume the source.' : 'Check the broker or database that it reads.'}
    >
      <p>{sourceProblems(same[0]).join(' ')}</p>
    </Row>
  ));
}

function groupSources(sources: Source[]) {
  const texts = sources.map((source) => sourceProblems(source).join());
  return [...new Set(texts)].map((text) => sources.filter((_, index) => texts[index] === text));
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

function View({ queues, problems, unlisted, sources, jobs, running, findings, history }: Loaded<typeof load>) {
  const rows = problems.length + jobs.length + findings.length + groupSources(sources).length;
  const total = rows + Object.values(unlisted).reduce((sum, part) => sum + Math.max(part, 0), 0);
  if (!queues.total && !total) return <Welcome />;
  const among = problems.flatMap(causesIn);
  const rowsOf = (stage: Stage) =>
    problems
      .filter((problem) => problem.stage === stage)
      .map((problem) => <ProblemRow key={problem.key} problem={problem} among={among} />);
  return (
    <>
      <PageHeader title={total ? `${count(total, 'problem needs', 'problems need')} attention` : 'Nothing needs attention'}>
        {total === 0 && 'There are no unresolved causes, paused queues or stopped redrives.'}
      </PageHeader>
      {total > 0 && (
        <Card>
          <ul className="items">
            {findings.map(({ fact, fix }) => (
              <Row key={fact} badge={<Badge tone="bad">Critical</Badge>} link={href('doctor')} title="Server" step={sentence(fix)}>
                <p>{sentence(fact)}</p>
              </Row>
            ))}
            {rowsOf('harm')}
            <SourceRows sources={sources} />
            {rowsOf('open')}
            <More total={unlisted.open} link={href('causes', '', { q: 'state:open' })} noun="open cause" />
            {jobs.map((job) => (
              <JobRow key={job.id} job={job} step="Open it to let it continue, or to cancel it." />
            ))}
            {rowsOf('attention')}
            <More total={unlisted.queues} link={href('queues', '', { sort: 'trouble' })} noun="queue" />
            {rowsOf('acknowledged')}
            <More total={unlisted.acknowledged} link={href('causes', '', { q: 'state:acknowledged' })} noun="acknowledged cause" />
          </ul>
        </Card>
      )}
      {running.length > 0 && (
        <Card title="Running redrives">
          <ul className="items">
            {running.map((job) => (
              <JobRow key={job.id} job={job} />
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
