// One queue: its state, history, waiting messages and settings.
import { get, optional, type Params, type Task } from '../api/client';
import { findMessages } from '../api/scans';
import type { Message, Queue, Schema } from '../api/types';
import { Card, Empty, Notice, PageHeader, Stat, Stats, Time } from '../components/basics';
import { History, loadHistory } from '../components/charts';
import { Actions, RowAction, type Action } from '../components/dialog';
import { FilterBox, withFilterError } from '../components/forms';
import { IncidentsCard, SnoozeSentence, incidentsOf } from '../components/incidents';
import { ErrorPreview, PayloadPreview, UnjudgedNotice } from '../components/letters';
import { DeadLetterRoute, PolicyCard, loadPolicy } from '../components/policy';
import { HEALTH_TONES, QueueBadge, causesHref, isBreakerOpen, isUnhealthy, slowdownSentence } from '../components/queues';
import { NextAttempt } from '../components/message';
import { ObjectivesCard } from '../components/objectives';
import { SchedulesCard } from '../components/schedules';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager, Table, Tabs } from '../components/table';
import { DismissDialog, UnseenFailuresNotice } from '../components/unseen_failures';
import { AlertsDialog } from '../dialogs/alerts';
import {
  CancelMessageDialog,
  CloseBreakerDialog,
  DeleteQueueDialog,
  DeliverNowDialog,
  EXTERNAL_CONSUMERS,
  EmptyQueueDialog,
  ParkDialog,
  PauseDialog,
  SendDialog,
  UnparkDialog,
} from '../dialogs/queue';
import { PauseScheduleDialog, RunScheduleDialog } from '../dialogs/schedules';
import { SettingsDialog } from '../dialogs/settings';
import { EndSnoozeDialog, SnoozeDialog } from '../dialogs/snooze';
import { toFilter } from '../lib/filter';
import { bytes, count, number, sentence } from '../lib/format';
import { href, useQuery, type Route } from '../state/route';
import { FindingItem } from './doctor';

const PAGE = 25;

const TABS: Record<string, { label: string; params: Params; timeLabel?: string; time?(message: Message): string | null | undefined }> = {
  ready: { label: 'Ready', params: { status: 'pending', kind: 'ready' } },
  work: { label: 'In progress', params: { status: 'processing' }, timeLabel: 'Lease ends', time: (m) => m.lease_expires_at },
  retry: { label: 'Waiting to retry', params: { status: 'pending', kind: 'retry' }, timeLabel: 'Next attempt' },
  scheduled: { label: 'Scheduled', params: { status: 'pending', kind: 'scheduled' }, timeLabel: 'Due', time: (m) => m.available_at },
  deferred: { label: 'Deferred', params: { status: 'pending', kind: 'deferred' } },
  held: { label: 'Behind a key', params: { status: 'pending', kind: 'held' } },
  parked: { label: 'Parked', params: { status: 'parked' } },
};

/** True if the queue belongs to a source that only collects dead letters. */
async function onlyCollects(queue: string) {
  const page = await optional(get('/dead', { queue, limit: 1, payload: 'no' }));
  const origin = page?.letters.at(0)?.source;
  return origin != null && !origin.live;
}

async function load({ id, query: { show = '', q, after, range } }: Route, task: Task) {
  const tab = Object.hasOwn(TABS, show) ? show : 'ready';
  const params = { queue: id };
  const [queue, ambiguous, policy, page, history, parked, doctor, isCollecting] = await Promise.all([
    get('/queues/{queue}', params),
    get('/queues/{queue}/ambiguous', params),
    optional(loadPolicy(id)),
    optional(withFilterError(findMessages({ ...params, ...TABS[tab].params, q: toFilter(q, { isDead: false }), after }, PAGE, task))),
    loadHistory(id, range),
    optional(get('/queues/{queue}/parked', params)),
    optional(get('/doctor', params)),
    onlyCollects(id),
  ]);
  const schedules = queue.policy.schedules?.length ? (await get('/queues/{queue}/schedules', params)).schedules : [];
  return {
    queue,
    ambiguous,
    policy,
    schedules,
    tab,
    page,
    history,
    isCollecting,
    parkedKeys: parked?.keys ?? [],
    findings: doctor?.findings ?? [],
  };
}

type Data = Loaded<typeof load>;

const Verdict = ({ state, reason, since, cause }: Schema['Health']) => (
  <Notice tone={HEALTH_TONES[state]}>
    <b>{sentence(reason)}</b> Since <Time at={since} exact />. {cause && <a href={href('cause', cause)}>View the cause</a>}
  </Notice>
);

function Summary({ queue, ambiguous }: Data) {
  const { paused, no_worker_since, dead_letters = 0, retrying = 0, suspended = 0 } = queue;
  const failed = [retrying > 0 && count(retrying, 'retrying message'), dead_letters > 0 && count(dead_letters, 'dead letter')].filter(
    Boolean,
  );
  const { expired = 0, max_length = 0 } = queue.dropped_total ?? {};
  const dropped = expired + max_length;
  const reasons = [expired > 0 && `${number(expired)} expired`, max_length > 0 && `${number(max_length)} over the length limit`].filter(
    Boolean,
  );
  return (
    <>
      {paused && (
        <>
          Paused by {paused.by} <Time at={paused.since} />
          {paused.reason && `: ${paused.reason}`}.{' '}
        </>
      )}
      {incidentsOf(queue).length === 0 && <SnoozeSentence {...queue} />}
      {slowdownSentence(queue)}
      {suspended > 0 && `${count(suspended, 'retry is', 'retries are')} suspended. `}
      {no_worker_since && (
        <>
          No worker has polled since <Time at={no_worker_since} exact />.{' '}
        </>
      )}
      {dropped > 0 && `${count(dropped, 'message has', 'messages have')} been dropped without a dead letter (${reasons.join(', ')}). `}
      {failed.length > 0 && (
        <>
          <a href={causesHref(queue.queue)}>View the causes of {failed.join(' and ')}</a>.
        </>
      )}
      {ambiguous.ambiguous_letters.map((letters) => (
        <span key={letters.queue}>
          {ambiguous.complete ? ' ' : ' At least '}
          <a href={causesHref(letters.queue)}>
            {count(letters.count, 'dead letter')} in {letters.queue}
          </a>{' '}
          may have failed here.
        </span>
      ))}
    </>
  );
}

function actionsOf({ queue, policy, parkedKeys, schedules, isCollecting }: Data, id?: string): (Action | false)[] {
  const name = queue.queue;
  const parked = parkedKeys.find(({ key }) => key === id);
  const schedule = schedules.find((candidate) => candidate.name === id);
  const hasAlerts = Boolean(queue.policy.alerts?.length || queue.default_alerts?.length);
  return [
    isBreakerOpen(queue) &&
      !queue.paused && { name: 'close', label: 'Close the breaker', primary: true, dialog: <CloseBreakerDialog queue={name} /> },
    {
      name: 'pause',
      label: queue.paused ? 'Resume' : 'Pause',
      shortcut: 'p',
      primary: queue.paused != null,
      disabled: isCollecting && !queue.paused && !queue.consumers && EXTERNAL_CONSUMERS,
      dialog: <PauseDialog queue={queue} />,
    },
    { name: 'send', label: 'Send a message', role: 'produce', dialog: <SendDialog queue={name} /> },
    {
      name: 'park',
      label: 'Park a key',
      shortcut: 'h',
      disabled: queue.deleted_at && 'The queue was deleted.',
      dialog: <ParkDialog queue={name} />,
    },
    queue.alerts_snoozed_until
      ? { name: 'end-snooze', label: 'End the snooze', dialog: <EndSnoozeDialog queue={name} /> }
      : hasAlerts && { name: 'snooze', label: 'Snooze', dialog: <SnoozeDialog queue={name} /> },
    queue.unseen_failures != null && { name: 'dismiss', label: 'Dismiss the notice', dialog: <DismissDialog queue={name} /> },
    { name: 'alerts', label: 'Alerts', role: 'admin', dialog: <AlertsDialog queue={queue} /> },
    {
      name: 'settings',
      label: 'Settings',
      shortcut: 'e',
      role: 'admin',
      dialog: policy && <SettingsDialog queue={queue} effective={policy.allSettings} />,
    },
    { name: 'empty', label: 'Empty', danger: true, dialog: <EmptyQueueDialog queue={queue} /> },
    { name: 'delete', label: 'Delete', danger: true, role: 'admin', dialog: <DeleteQueueDialog queue={queue} /> },
    { name: 'cancel', dialog: <CancelMessageDialog queue={name} id={id} /> },
    { name: 'hurry', dialog: <DeliverNowDialog queue={name} id={id} /> },
    { name: 'unpark', dialog: parked && <UnparkDialog queue={name} parked={parked} /> },
    { name: 'run-schedule', dialog: schedule && <RunScheduleDialog {...schedule} /> },
    { name: 'pause-schedule', dialog: schedule && <PauseScheduleDialog {...schedule} /> },
  ];
}

/** A retrying message that is due or in progress is in those tabs. The server does not count deferred messages apart from waiting retries. */
function totalsOf({ counts, scheduled = 0, retrying = 0 }: Queue, canDefer: boolean): Record<string, number | undefined> {
  const { pending, ready, processing, held, parked } = counts;
  const retry = canDefer && retrying > 0 ? undefined : Math.min(retrying, pending - ready - held - scheduled);
  return { ready, work: processing, retry, scheduled, held, parked };
}

function Messages({ queue, tab, page }: Data) {
  if (!page)
    return (
      <Card title="Messages">
        <Empty>Viewing messages requires the read role on this queue.</Empty>
      </Card>
    );
  const { params, timeLabel = 'Enqueued', time = (m) => m.created_at } = TABS[tab];
  const canDefer = tab === 'deferred' || queue.protocols?.servicebus != null;
  const totals = totalsOf(queue, canDefer);
  const tabs = Object.fromEntries(
    Object.entries(TABS)
      .filter(([name]) => name !== 'deferred' || canDefer)
      .map(([name, { label }]) => [name, { label, total: totals[name] }]),
  );
  return (
    <Card title="Messages" aside={<Tabs parameter="show" current={tab} tabs={tabs} />}>
      <FilterBox placeholder="Text, or key:acme payload.order:4711" error={page.error} />
      <UnjudgedNotice total={page.result?.unjudged} />
      {page.result && (
        <Table
          label="Messages"
          rows={page.result.messages}
          rowKey={(m) => m.id}
          empty="No messages found."
          columns={[
            { title: 'ID', cell: (m) => <a href={href('letter', m.id)}>{m.id}</a> },
            page.result.messages.some((m) => m.key) && { title: 'Key', className: 'wide', cell: (m) => m.key },
            { title: 'Payload', className: tab === 'retry' ? 'clip wide' : 'clip', cell: (m) => <PayloadPreview message={m} /> },
            tab === 'retry' && { title: 'Error', className: 'clip', cell: (m) => <ErrorPreview message={m} /> },
            tab === 'retry' && { title: 'Failures', className: 'number wide', cell: (m) => m.retry_count },
            tab === 'work' && { title: 'Worker', className: 'wide', cell: (m) => m.worker },
            { title: timeLabel, cell: (m) => (tab === 'retry' ? <NextAttempt message={m} /> : <Time at={time(m)} />) },
            params.status === 'pending' && {
              title: 'Actions',
              className: 'number wide',
              cell: (m) => (
                <>
                  {['retry', 'scheduled', 'deferred'].includes(tab) && <RowAction name="hurry" id={m.id} label="Deliver now" />}
                  <RowAction name="cancel" id={m.id} label="Cancel" />
                </>
              ),
            },
          ]}
        />
      )}
      <Pager next={page.result?.next} />
    </Card>
  );
}

const ParkedKeys = ({ keys }: Schema['ParkedKeys']) => (
  <Card title="Parked keys">
    <Table
      label="Parked keys"
      rows={keys}
      rowKey={(k) => k.key}
      columns={[
        {
          title: 'Key',
          className: 'grow',
          cell: (k) => (
            <>
              {k.key}
              <small className="block">
                Parked by {k.by} <Time at={k.since} />
                {k.reason && `: ${k.reason}`}
              </small>
            </>
          ),
        },
        { title: 'Messages', className: 'number', cell: (k) => number(k.messages) },
        { title: 'Actions', className: 'number', cell: (k) => <RowAction name="unpark" id={k.key} label="Unpark" /> },
      ]}
    />
  </Card>
);

function View(data: Data) {
  const { queue, policy, history, parkedKeys, schedules, findings } = data;
  const { counts } = queue;
  return (
    <>
      <PageHeader
        title={queue.queue}
        badge={<QueueBadge queue={queue} />}
        notice={
          <>
            {isUnhealthy(queue) && <Verdict {...queue.health} />}
            {queue.unseen_failures && <UnseenFailuresNotice {...queue.unseen_failures} />}
          </>
        }
        actions={<Actions actions={actionsOf(data, useQuery().id)} foldsDanger />}
        crumbs={
          <>
            <a href={href('queues')}>Queues</a>
            <a href={href('workers', '', { queue: queue.queue })}>Workers</a>
            <a href={href('activity', '', { queue: queue.queue })}>Activity</a>
          </>
        }
      >
        <Summary {...data} />
      </PageHeader>
      {incidentsOf(queue).length > 0 && <IncidentsCard {...queue} />}
      <Card>
        <Stats>
          <Stat label="Ready" value={counts.ready} />
          <Stat label="In progress" value={counts.processing} />
          <Stat label="Scheduled" value={queue.scheduled ?? 0} />
          <Stat label="Blocked" value={counts.held + counts.parked} />
          <Stat
            label="Retrying"
            value={queue.retrying ?? 0}
            tone={queue.health.state === 'failing' ? 'bad' : undefined}
            link={causesHref(queue.queue)}
          />
          <Stat label="Dead" value={queue.dead_letters ?? 0} tone="bad" link={causesHref(queue.queue)} />
          <Stat label="Size" value={bytes(queue.bytes)} />
        </Stats>
      </Card>
      {queue.objectives && !queue.deleted_at && <ObjectivesCard {...queue.objectives} />}
      {schedules.length > 0 && <SchedulesCard schedules={schedules} />}
      {parkedKeys.length > 0 && <ParkedKeys keys={parkedKeys} />}
      {history && <History {...history} />}
      <Messages {...data} />
      {policy && <DeadLetterRoute {...policy} />}
      <div className="columns">
        {policy && <PolicyCard {...policy} receivers={queue.server_receivers ?? []} isProtected={Boolean(queue.protected)} />}
        {findings.length > 0 && (
          <Card title="Doctor">
            <ul className="items">
              {findings.map((finding, index) => (
                <FindingItem key={index} finding={finding} />
              ))}
            </ul>
          </Card>
        )}
      </div>
    </>
  );
}

export const QueueScreen = defineScreen(load, View);
