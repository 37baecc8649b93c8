// External brokers from which Nixie collects dead letters or consumes messages.
import { get, post, request } from '../api/client';
import type { Schema } from '../api/types';
import { Badge, Card, Empty, Fact, Facts, Notice, PageHeader, QueueLink, Stat, Stats, Time } from '../components/basics';
import { Actions, Dialog, RowAction } from '../components/dialog';
import { AuditFields } from '../components/forms';
import { defineScreen } from '../components/screen';
import { AddSourceDialog } from '../dialogs/source';
import { capitalize, count, sentence } from '../lib/format';
import { useQuery } from '../state/route';

/** Only the reply to a dry run lacks the status. */
export type Source = Schema['Source'] & Required<Pick<Schema['Source'], 'status'>>;

export const loadSources = () => get('/sources') as Promise<{ sources: Source[] }>;

const TONES = { starting: 'info', running: 'good', paused: 'warn', full: 'bad', failing: 'bad', disabled: 'neutral' } as const;

export const SourceBadge = ({ status }: Source) => <Badge tone={TONES[status.state]}>{capitalize(status.state)}</Badge>;

/** The reasons why a source needs attention. */
export function sourceProblems({ paused, outbox, status: { state, error, stalls, credentials, registry_credentials } }: Source) {
  return [
    ...(paused ? ['Reading is paused.'] : []),
    ...(state === 'full' ? [`${outbox ? 'Rows wait' : 'Reading has stopped'} until there is room for more messages.`] : []),
    ...(error ? [sentence(error)] : []),
    ...[credentials, registry_credentials].flatMap((of) =>
      of?.error && of.error !== error ? [`Credentials cannot be renewed: ${sentence(of.error)}`] : [],
    ),
    ...stalls.map(
      ({ group, topic, partition, offset }) => `Group ${group} is stuck at offset ${offset} of ${topic}, partition ${partition}.`,
    ),
  ];
}

const Credentials = ({ method, origin, valid, expires_at }: Schema['CredentialState']) => (
  <>
    {origin ? `${method} (${origin})` : method}
    {expires_at && (
      <>
        , {valid ? 'valid until' : 'expired at'} <Time at={expires_at} exact />
      </>
    )}
  </>
);

function SourceCard(source: Source) {
  const { name, status, paused } = source;
  const controls = (
    <>
      <SourceBadge {...source} />
      <RowAction name={paused ? 'resume' : 'pause'} id={name} label={paused ? 'Resume' : 'Pause'} role="admin" />
      {status.unsent > 0 && <RowAction name="withdraw" id={name} label="Withdraw" role="admin" />}
      <RowAction name="remove" id={name} label="Remove" role="admin" />
    </>
  );
  return (
    <Card title={name} aside={controls}>
      {sourceProblems(source).map((text) => (
        <Notice key={text} tone="warn">
          {text}
        </Notice>
      ))}
      {status.warning && <Notice tone="warn">{sentence(status.warning)}</Notice>}
      <Stats>
        <Stat label="Lag" value={status.lag ?? 'Unknown'} />
        {source.outbox && <Stat label="Oldest row, seconds" value={status.oldest_seconds ?? 'Unknown'} />}
        <Stat label="Collected" value={status.collected} />
        <Stat label="Consumed" value={status.consumed} />
        <Stat label="Sent" value={status.sent} />
        <Stat label="Not sent yet" value={status.unsent} />
        <Stat label="Lost" value={status.lost} tone="bad" />
      </Stats>
      <small>Totals restart from zero with the source or the server, and when the leader changes.</small>
      <Facts>
        <Fact label={source.outbox ? 'Database' : 'Broker'}>
          <code>{source.url}</code>
        </Fact>
        <Fact label="Credentials">{status.credentials && <Credentials {...status.credentials} />}</Fact>
        <Fact label="Registry credentials">{status.registry_credentials && <Credentials {...status.registry_credentials} />}</Fact>
        <Fact label="Queue">
          <QueueLink name={name} />
        </Fact>
        <Fact label="Outbox table">{source.outbox}</Fact>
        <Fact label="Collects from">{source.dead?.join(', ')}</Fact>
        <Fact label="Only copies">{source.copy && 'Nothing is removed from the broker'}</Fact>
        <Fact label="Collects at most">{source.max && count(source.max, 'message')}</Fact>
        <Fact label="Collects since">{source.since_ms && <Time at={source.since_ms} exact />}</Fact>
        <Fact label={source.outbox ? 'May fill' : 'May redrive to'}>{source.allow?.join(', ')}</Fact>
        <Fact label="Consumes">{source.live?.join(', ')}</Fact>
        <Fact label="Watches groups">{source.watch?.join(', ')}</Fact>
      </Facts>
    </Card>
  );
}

const EFFECTS = {
  pause: 'Nixie stops reading from and sending to the broker until the source is resumed.',
  resume: 'Nixie continues reading where it stopped.',
  withdraw: 'Redrives to the broker are cancelled, and the messages that were not sent yet become dead letters again.',
  remove: 'The queue and its messages are kept, but they can no longer be redriven to the broker.',
};

function ChangeDialog({ verb }: { verb: keyof typeof EFFECTS }) {
  const queue = useQuery().id;
  return (
    <Dialog
      title={`${verb === 'withdraw' ? 'Withdraw the unsent messages of' : capitalize(verb)} source ${queue}`}
      confirm={capitalize(verb)}
      danger={verb === 'remove'}
      submit={({ reason }) =>
        verb === 'remove'
          ? request('delete', '/sources/{queue}', { queue, reason })
          : post(`/sources/{queue}/${verb}`, { queue, reason }, {})
      }
    >
      <p>{EFFECTS[verb]}</p>
      <AuditFields />
    </Dialog>
  );
}

const View = ({ sources }: { sources: Source[] }) => (
  <>
    <PageHeader
      title={count(sources.length, 'source')}
      actions={
        <Actions
          actions={[
            { name: 'add', label: 'Add source', role: 'admin', primary: true, dialog: <AddSourceDialog /> },
            { name: 'pause', role: 'admin', dialog: <ChangeDialog verb="pause" /> },
            { name: 'resume', role: 'admin', dialog: <ChangeDialog verb="resume" /> },
            { name: 'withdraw', role: 'admin', dialog: <ChangeDialog verb="withdraw" /> },
            { name: 'remove', role: 'admin', dialog: <ChangeDialog verb="remove" /> },
          ]}
        />
      }
    >
      A source fills the queue of its name from Kafka, Pulsar, RabbitMQ, Amazon SQS, Google Cloud Pub/Sub or Azure Service Bus. An outbox
      source turns the rows of a PostgreSQL table into messages.
    </PageHeader>
    {sources.length === 0 && (
      <Card>
        <Empty>Add a source to search and redrive the dead letters of another broker.</Empty>
      </Card>
    )}
    {sources.map((source) => (
      <SourceCard key={source.name} {...source} />
    ))}
  </>
);

export const Sources = defineScreen(loadSources, View);
