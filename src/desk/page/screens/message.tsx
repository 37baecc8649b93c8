// One message, in any state.
import { get, getText, optional, post, urlOf } from '../api/client';
import type { Attempt, Message } from '../api/types';
import { Card, Empty, Fact, Facts, Notice, PageHeader, QueueLink, Time } from '../components/basics';
import { REASONS } from '../components/causes';
import { Code, CopyButton, Diff } from '../components/code';
import { Actions, Dialog, type Action } from '../components/dialog';
import { AuditFields } from '../components/forms';
import { homeQueue, usableQueues } from '../components/letters';
import { MessageBadge, Properties, Timeline, isDead } from '../components/message';
import { defineScreen, type Loaded } from '../components/screen';
import { DiscardDialog } from '../dialogs/discard';
import { EditDialog } from '../dialogs/edit';
import { CancelMessageDialog, DeliverNowDialog, ParkDialog, UnparkDialog } from '../dialogs/queue';
import { RecallDialog } from '../dialogs/recall';
import { RedriveDialog } from '../dialogs/redrive';
import { bytes, sentence } from '../lib/format';
import { indent, member, parseTree, unquote } from '../lib/json';
import { decodedText, describeDecoded, readPayload } from '../lib/payload';
import { REFRESH_MS } from '../state/resource';
import { href, useQuery, withQuery, type Route } from '../state/route';

const LARGE_PAYLOAD_BYTES = 256 * 1024;

async function loadContent(id: string) {
  const text = await getText('/messages/{id}', { id });
  const message: Message = JSON.parse(text);
  const payload = await readPayload(message);
  // The browser reads compressed content that the server does not, such as MessagePack.
  if (message.decoded?.error && payload.isInflated) delete message.decoded;
  return { message, payload, tree: parseTree(text) };
}

/** The IDs of the next newer and older dead letters that match the filter. */
async function loadNeighbours({ id, death }: Message, q = `group:${death?.group}`) {
  const self = death && (await get('/dead', { q: `id:${id}`, exact: 'yes', payload: 'no' })).letters.at(0);
  if (!self || !('died_at_ms' in self)) return [];
  const params = { q, cursor: `${self.died_at_ms}-${death.dead_seq}`, limit: 1, payload: 'no' };
  const pages = await Promise.all([get('/dead', { ...params, order: 'oldest' }), get('/dead', params)]);
  return pages.map(({ letters }) => letters.at(0)?.id);
}

async function load({ id, query }: Route) {
  const content = await loadContent(id);
  const { message } = content;
  const [queue = message.queue] = await usableQueues([message]);
  const related = (id?: number) => (id ? optional(get('/messages/{id}', { id })) : null);
  const [history, [newer, older], parked, original, copy, other] = await Promise.all([
    get('/queues/{queue}/messages/{id}/attempts', { queue, id }),
    loadNeighbours(message, query.q),
    message.key && queue === homeQueue(message) ? optional(get('/queues/{queue}/parked', { queue })) : null,
    related(message.parent_id),
    related(message.edited_to),
    query.with ? optional(loadContent(query.with)) : null,
  ]);
  const attempts = history.attempts.filter(({ event }) => event !== 'claimed');
  return { ...content, queue, attempts, omitted: history.attempts_omitted, newer, older, parked, original, copy, other };
}

type Data = Loaded<typeof load>;
const headersText = (tree: Data['tree']) => indent(member(tree, 'headers')?.source ?? '{}');
const formatOf = ({ decoded }: Message, payload: Data['payload']) => (decoded && describeDecoded(decoded)) || payload.format;

function isEditable({ decoded }: Message, payload: Data['payload']) {
  if (decoded?.value === undefined) return payload.isText && decoded?.schema == null;
  return decoded.format !== 'protobuf' && decoded.format !== 'amqp';
}

function Summary({ message }: { message: Message }) {
  const { status, discarded, waiting } = message;
  if (discarded)
    return (
      <>
        Discarded as {discarded.reason}. It can be restored until <Time at={discarded.gone_at} exact />.
      </>
    );
  if (isDead(message))
    return (
      <>
        <b>{message.error_class ?? REASONS[message.reason!]}</b> {message.last_error}
      </>
    );
  if (status === 'succeeded')
    return (
      <>
        Succeeded <Time at={message.updated_at} />.
      </>
    );
  if (status === 'processing') return <>Being processed by {message.worker ?? 'a worker'}.</>;
  if (status === 'parked') return <>Held because its key is parked.</>;
  if (waiting)
    return (
      <>
        {sentence(waiting.summary)}{' '}
        {waiting.ends_at && (
          <>
            {waiting.reason === 'suspended' ? 'At the latest, it resumes' : 'Next delivery'} <Time at={waiting.ends_at} />.
          </>
        )}
      </>
    );
  if (status === 'pending') return <>Waiting for delivery.</>;
  if (status === 'sending') return <>Being sent to the broker.</>;
  return (
    <>
      Sent to the broker. It has not returned as a dead letter{status === 'sent' && ' so far'}.{' '}
      {message.kept_until && (
        <>
          This copy is kept until <Time at={message.kept_until} exact />.
        </>
      )}
    </>
  );
}

const RestoreDialog = ({ queue, id }: { queue: string; id: number }) => (
  <Dialog
    title={`Restore message ${id}`}
    confirm="Restore"
    submit={({ reason }) => post('/queues/{queue}/messages/{id}/undiscard', { queue, id }, { reason })}
  >
    <p>The message becomes a dead letter again, with its history.</p>
    <AuditFields />
  </Dialog>
);

function actionsOf({ message, queue, payload, tree, parked, original, copy }: Data): (Action | false)[] {
  const { id, status } = message;
  const dead = isDead(message);
  const isWaiting = status === 'pending' && !dead;
  const isFixed = copy?.status === 'succeeded';
  const parkedKey = parked?.keys.find(({ key }) => key === message.key);
  return [
    dead && {
      name: 'redrive',
      label: 'Redrive',
      shortcut: 'r',
      primary: !copy,
      dialog: <RedriveDialog queue={queue} filter={`id:${id}`} />,
    },
    (dead || status === 'not_returned') && {
      name: 'edit',
      label: 'Edit and send',
      shortcut: 'e',
      disabled: !isEditable(message, payload) && 'The payload is not text. Use nixie edit to replace it.',
      dialog: <EditDialog queue={queue} message={message} payload={payload.text} decoded={decodedText(tree)} headers={headersText(tree)} />,
    },
    dead && {
      name: 'discard',
      label: 'Discard',
      shortcut: 'd',
      primary: isFixed,
      danger: true,
      dialog: <DiscardDialog queue={queue} filter={`id:${id}`} category={isFixed ? 'fixed' : undefined} />,
    },
    status === 'succeeded' &&
      original != null &&
      isDead(original) && {
        name: 'discard',
        label: 'Discard the original',
        shortcut: 'd',
        primary: true,
        dialog: <DiscardDialog queue={homeQueue(original)} filter={`id:${original.id}`} category="fixed" />,
      },
    status === 'not_returned' && { name: 'recall', label: 'Recall', shortcut: 'u', dialog: <RecallDialog queue={queue} ids={[id]} /> },
    status === 'discarded' && { name: 'undo', label: 'Restore', shortcut: 'u', dialog: <RestoreDialog queue={queue} id={id} /> },
    isWaiting &&
      Boolean(message.retry_after ?? message.available_at ?? message.deferred) && {
        name: 'hurry',
        label: 'Deliver now',
        dialog: <DeliverNowDialog queue={queue} id={id} />,
      },
    isWaiting && { name: 'cancel', label: 'Cancel', dialog: <CancelMessageDialog queue={queue} id={id} /> },
    parked != null && {
      name: 'park',
      label: parkedKey ? 'Unpark key' : 'Park key',
      shortcut: 'h',
      dialog: parkedKey ? <UnparkDialog queue={queue} parked={parkedKey} /> : <ParkDialog queue={queue} messageKey={message.key} />,
    },
  ];
}

function Comparison(data: Data) {
  const { a, b } = useQuery();
  const failures = data.attempts.filter(({ event }) => event === 'failed');
  const describeAttempt = (attempt?: Attempt) =>
    `worker: ${attempt?.worker ?? ''} ${attempt?.worker_version ?? ''}\nerror: ${attempt?.error_class ?? ''} ${attempt?.error ?? ''}\n${attempt?.detail ?? ''}`;
  const describe = ({ message, payload, tree }: Loaded<typeof loadContent>) =>
    `${indent(decodedText(tree) ?? payload.text)}\nformat: ${formatOf(message, payload)}\nheaders: ${headersText(tree)}\nerror: ${message.error_class ?? ''} ${message.last_error ?? ''}`;
  const [before, after] = data.other
    ? [data, data.other].map(describe)
    : [a, b].map((n) => describeAttempt(failures.find(({ attempt }) => attempt === Number(n))));
  const ids = [...new Set([data.other?.message.id, data.original?.id, data.newer, data.older])].filter((id) => id != null);
  if (ids.length === 0 && failures.length < 2) return null;
  return (
    <Card title="Compare">
      <div className="tabs">
        {ids.map((id) => (
          <a key={id} href={withQuery({ with: id, a: null, b: null })} aria-current={id === data.other?.message.id}>
            With message {id}
          </a>
        ))}
        {failures.slice(1).map(({ attempt }, index) => (
          <a key={attempt} href={withQuery({ with: null, a: failures[index].attempt, b: attempt })} aria-current={attempt === Number(b)}>
            Attempts {failures[index].attempt} and {attempt}
          </a>
        ))}
      </div>
      {(data.other || a) && before === after && <Empty>No differences.</Empty>}
      <Diff before={before} after={after} />
    </Card>
  );
}

function PayloadCard({ message, queue, payload, tree }: Data) {
  const { decoded } = message;
  const value = decodedText(tree);
  const download = urlOf('/queues/{queue}/messages/{id}/payload', { queue, id: message.id });
  return (
    <Card
      title="Payload"
      aside={
        <>
          <small>
            {bytes(payload.size)}, {formatOf(message, payload)}
          </small>
          <CopyButton text={value ?? payload.text} />
          <a href={download} download={message.id}>
            Download
          </a>
        </>
      }
    >
      {message.candidate_queues && (
        <Notice tone="warn">The origin is ambiguous. This message may have failed in {message.candidate_queues.join(' or ')}.</Notice>
      )}
      {message.masked && <Notice>Some values are hidden by the queue's mask.</Notice>}
      {decoded?.error && <Notice tone="warn">The payload could not be decoded: {decoded.error}.</Notice>}
      <Code text={value ?? payload.text} />
      {value && (
        <details>
          <summary>Raw payload</summary>
          <Code text={payload.text} />
        </details>
      )}
    </Card>
  );
}

const RESULT_OMISSIONS: Record<NonNullable<Message['result_omitted']>, string> = {
  too_large: 'The result was too large to be stored.',
  disk_full: 'The result was not stored, because the disk was full.',
  lost: 'The result was lost to a damaged or full disk.',
  masked: "The result is hidden by the queue's mask.",
};

function ResultCard({ result, result_omitted }: Message) {
  if (result_omitted)
    return (
      <Card title="Result">
        <Notice tone={result_omitted === 'masked' ? 'info' : 'warn'}>{RESULT_OMISSIONS[result_omitted]}</Notice>
      </Card>
    );
  if (result == null) return null;
  return (
    <Card title="Result" aside={result && <CopyButton text={result} />}>
      {result ? <Code text={result} /> : <Empty>The worker reported an empty result.</Empty>}
    </Card>
  );
}

function Headers({ tree }: Data) {
  const text = (node: Data['tree']) => unquote(node?.source ?? '');
  const typed = member(tree, 'header_list')?.children?.map((header) => ['name', 'value', 'type'].map((name) => text(member(header, name))));
  const headers = typed ?? member(tree, 'headers')?.children?.map((header) => [header.key, text(header)]);
  if (!headers?.length) return null;
  return (
    <Card title="Headers">
      <Facts>
        {headers.map(([name, value, type], index) => (
          <Fact key={index} label={name}>
            <code>{value}</code> <small>{type}</small>
          </Fact>
        ))}
      </Facts>
    </Card>
  );
}

function View(data: Data) {
  const { message, queue, newer, older, copy } = data;
  const { q } = useQuery();
  const crumbs = (
    <>
      <QueueLink name={queue} />
      {message.death?.group && <a href={href('cause', message.death.group)}>Cause</a>}
      {newer && (
        <a href={href('letter', newer, { q })} data-key="K">
          Newer
        </a>
      )}
      {older && (
        <a href={href('letter', older, { q })} data-key="J">
          Older
        </a>
      )}
    </>
  );
  return (
    <>
      <PageHeader
        title={`Message ${message.id}`}
        badge={<MessageBadge message={message} />}
        crumbs={crumbs}
        actions={<Actions actions={actionsOf(data)} />}
      >
        <Summary message={message} />
      </PageHeader>
      {message.refusal && (
        <Notice tone="warn">
          Its redrive was refused <Time at={message.refusal.at} />: {message.refusal.error}
        </Notice>
      )}
      {message.edited_to && (
        <Notice>
          An edited copy was sent as <a href={href('letter', message.edited_to)}>message {message.edited_to}</a>.{' '}
          {copy && <MessageBadge message={copy} />}
        </Notice>
      )}
      <div className="columns">
        <div>
          <PayloadCard {...data} />
          <ResultCard {...message} />
          <Properties message={message} />
          <Headers {...data} />
        </div>
        <div>
          <Timeline {...data} />
          <Comparison {...data} />
        </div>
      </div>
    </>
  );
}

export const MessageScreen = defineScreen(load, View, (data) => (data && data.payload.size > LARGE_PAYLOAD_BYTES ? 60_000 : REFRESH_MS));
