// The audit log.
import type { Task } from '../api/client';
import { findAuditEntries } from '../api/scans';
import type { Schema } from '../api/types';
import { Card, PageHeader, Time } from '../components/basics';
import { Actions, Download } from '../components/dialog';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager, Table } from '../components/table';
import { isTemporary, useWithoutTemporary } from '../components/temporary';
import { humanize } from '../lib/format';
import { href, useQuery, withQuery, type Route } from '../state/route';

const PAGE = 50;

/** The label of an action, and the screen of its target. */
const ACTIONS: Partial<Record<Schema['AuditAction'], [string, string?]>> = {
  replay: ['Message replayed', 'letter'],
  edit: ['Message edited', 'letter'],
  discard: ['Message discarded', 'letter'],
  undiscard: ['Discard undone'],
  cancel: ['Message cancelled', 'letter'],
  hurry: ['Message delivered early', 'letter'],
  schedule_run: ['Schedule run by hand', 'letter'],
  import: ['Dead letters imported'],
  group: ['Cause updated', 'cause'],
  job_created: ['Job started', 'job'],
  job_changed: ['Job changed', 'job'],
  job_done: ['Job ended', 'job'],
  queue_changed: ['Settings changed'],
};

const load = ({ query: { queue, actor, after } }: Route, task: Task) => findAuditEntries({ queue, actor, before: after }, PAGE, task);

function Change({ action, queue, target, scope, result, reason }: Schema['AuditEntry']) {
  const [label, screen] = ACTIONS[action] ?? [humanize(action)];
  return (
    <>
      <b>{label}</b>
      {target && <> · {screen ? <a href={href(screen, target)}>#{target}</a> : target}</>}
      {queue && (
        <>
          {' '}
          · <a href={withQuery({ queue, after: null })}>{queue}</a>
        </>
      )}
      {scope && (
        <>
          {' '}
          · <code>{scope}</code>
        </>
      )}
      {result && <small className="block">{result}</small>}
      {reason && <small className="block">Reason: {reason}</small>}
    </>
  );
}

function View({ entries, next }: Loaded<typeof load>) {
  const { queue, actor } = useQuery();
  const [shown, temporaryLink] = useWithoutTemporary(entries, (entry) => isTemporary(entry.queue));
  const download = (
    <Download
      fileName="audit.json"
      load={async (task) => ({ blob: new Blob([JSON.stringify(await findAuditEntries({ queue, actor }, Infinity, task))]) })}
    />
  );
  return (
    <>
      <PageHeader title="Activity" actions={<Actions actions={[{ name: 'export', label: 'Export', role: 'read', dialog: download }]} />}>
        Changes{queue && ` to ${queue}`} by {actor ?? 'users and jobs'}, newest first.{' '}
        {(queue || actor) && <a href={href('activity')}>Show all</a>}
      </PageHeader>
      <Card>
        <Table
          label="Activity"
          rows={shown}
          rowKey={(entry) => entry.number}
          empty={entries.length ? 'No other activity on this page.' : 'No activity yet.'}
          columns={[
            {
              title: 'Time and user',
              cell: ({ at, actor }) => (
                <>
                  <Time at={at} exact />
                  <a className="block" href={withQuery({ actor, after: null })}>
                    {actor}
                  </a>
                </>
              ),
            },
            { title: 'Change', className: 'grow', cell: (entry) => <Change {...entry} /> },
          ]}
        />
        {temporaryLink}
        <Pager next={next} />
      </Card>
    </>
  );
}

export const Activity = defineScreen(load, View);
