import { get } from '../api/client';
import { Card, PageHeader, Time } from '../components/basics';
import { CauseBadge, CauseTitle, causeCounts, retryingOf } from '../components/causes';
import { Bars } from '../components/charts';
import { ClassHint } from '../components/class_hint';
import { Actions } from '../components/dialog';
import { FilterBox, withFilterError } from '../components/forms';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager, Table } from '../components/table';
import { RedriveCausesDialog } from '../dialogs/redrive_causes';
import { count, number } from '../lib/format';
import { withoutPackage } from '../lib/title';
import { href, useQuery, type Route } from '../state/route';

const PAGE = 50;

function load({ query: { q = '', sort = 'failing', after } }: Route) {
  const filter = q.includes(':') ? q : q.replace(/[^\s"()]+/g, '(message:*$&* OR queue:*$&*)');
  return withFilterError(get('/groups', { q: filter, sort, retrying: true, limit: PAGE, offset: after }));
}

function View({ result, error }: Loaded<typeof load>) {
  const { q, after = 0 } = useQuery();
  const end = Number(after) + PAGE;
  const causes = q && result ? result.groups.filter((group) => group.count > 0) : [];
  const redrive = causes.length > 0 && {
    name: 'redrive',
    label: `Redrive ${count(causes.length, 'listed cause')}`,
    shortcut: 'r',
    // With these fields, the list counts only the matching letters of each cause.
    dialog: <RedriveCausesDialog causes={causes} letterFilter={/(^|[\s(-])(topic|consumer):/.test(q ?? '') ? q : undefined} />,
  };
  return (
    <>
      <PageHeader title={result ? count(result.total, 'cause') : 'Causes'} actions={<Actions actions={[redrive]} />}>
        Retrying messages and dead letters, grouped by their error.
      </PageHeader>
      <Card>
        <FilterBox placeholder="queue:orders state:open error:Timeout*" error={error} />
        {result?.total === 0 && <ClassHint />}
        {result && (
          <Table
            label="Causes"
            rows={result.groups}
            rowKey={(g) => g.key}
            defaultSort="failing"
            empty={q ? 'No causes match.' : 'There are no retrying messages or dead letters.'}
            columns={[
              {
                title: 'Cause',
                className: 'grow',
                cell: (g) => (
                  <>
                    <a href={href('cause', g.key)}>
                      <CauseTitle group={g} among={result.groups} />
                    </a>
                    <small className="block">
                      {g.queue}
                      {g.culprit && `, ${withoutPackage(g.culprit)}`}
                      {g.owner && `, assigned to ${g.owner}`}
                    </small>
                    <small className="block narrow">
                      <CauseBadge group={g} /> {causeCounts(g)}
                    </small>
                  </>
                ),
              },
              { title: 'State', className: 'wide', sort: 'failing', cell: (g) => <CauseBadge group={g} /> },
              { title: 'Retrying', className: 'number wide', cell: (g) => <b>{number(retryingOf(g))}</b> },
              { title: 'Dead', className: 'number wide', sort: 'count', cell: (g) => <b>{number(g.count)}</b> },
              { title: 'Dead, 1 h', className: 'number wide', sort: 'last_hour', cell: (g) => number(g.last_hour) },
              {
                title: 'Dead, 24 h',
                className: 'wide',
                cell: (g) => <Bars values={g.deaths_by_hour} label="Dead letters in the last 24 hours" />,
              },
              { title: 'First seen', className: 'wide', sort: 'first_seen', cell: (g) => <Time at={g.first_seen} /> },
              { title: 'Last seen', className: 'wide', sort: 'last_seen', cell: (g) => <Time at={g.last_seen} /> },
            ]}
          />
        )}
        <Pager next={result && end < result.total && end} />
      </Card>
    </>
  );
}

export const Causes = defineScreen(load, View);
