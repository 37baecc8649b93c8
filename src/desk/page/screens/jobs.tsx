import { get } from '../api/client';
import { Card, PageHeader, Time } from '../components/basics';
import { Meter } from '../components/charts';
import { JobBadge, jobHref, jobName, jobSummary, outcomesOf } from '../components/jobs';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager, Table } from '../components/table';
import { number } from '../lib/format';
import type { Route } from '../state/route';

const PAGE = 50;

async function load({ query }: Route) {
  const params = { limit: PAGE + 1, before: query.after };
  const [{ redrives }, { discards }] = await Promise.all([get('/redrives', params), get('/discards', params)]);
  const jobs = [...redrives, ...discards].sort((a, b) => b.id - a.id);
  return { jobs: jobs.slice(0, PAGE), next: jobs.length > PAGE && jobs[PAGE - 1].id };
}

const View = ({ jobs, next }: Loaded<typeof load>) => (
  <>
    <PageHeader title="Redrives and discards" />
    <Card>
      <Table
        label="Jobs"
        rows={jobs}
        rowKey={(job) => job.id}
        empty="No jobs yet. Start a redrive from a cause."
        columns={[
          {
            title: 'Job',
            className: 'grow',
            cell: (job) => (
              <>
                <a href={jobHref(job)}>{jobName(job)}</a>
                <small className="block">
                  {job.queue ?? 'All queues'}
                  {job.reason && `: ${job.reason}`}
                </small>
              </>
            ),
          },
          { title: 'State', cell: (job) => <JobBadge job={job} /> },
          { title: 'Messages', className: 'number', cell: (job) => number(job.selected) },
          {
            title: 'Outcome',
            className: 'grow wide',
            cell: (job) => (
              <>
                <Meter parts={outcomesOf(job)} total={job.selected} />
                <small>{jobSummary(job)}</small>
              </>
            ),
          },
          { title: 'User', className: 'wide', cell: (job) => job.actor },
          { title: 'Started', className: 'wide', cell: (job) => <Time at={job.created_at} /> },
        ]}
      />
      <Pager next={next} />
    </Card>
  </>
);

export const Jobs = defineScreen(load, View);
