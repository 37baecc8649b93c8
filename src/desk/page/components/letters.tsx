// The table of dead letters, with its selection and bulk actions.
import { useRef, useState } from 'react';
import { get, optional } from '../api/client';
import type { Message } from '../api/types';
import { DiscardDialog } from '../dialogs/discard';
import { RedriveDialog } from '../dialogs/redrive';
import { count, number, plain } from '../lib/format';
import { describeDecoded } from '../lib/payload';
import { withoutPackage } from '../lib/title';
import { href, useQuery, withQuery } from '../state/route';
import { useSession } from '../state/session';
import { Notice, QueueLink, Time } from './basics';
import { REASONS } from './causes';
import type { Action } from './dialog';
import { Table } from './table';

/** The queue in which the message failed, even if a dead-letter queue stores it. */
export const homeQueue = (message: Message) => message.source_queue ?? message.queue;

/** The queues through which one job can reach all of the messages: where they failed, or where they are stored. */
const commonQueues = (messages: Message[]) =>
  [...new Set(messages.slice(0, 1).flatMap((first) => [homeQueue(first), first.queue]))].filter((name) =>
    messages.every((message) => name === homeQueue(message) || name === message.queue),
  );

/** Of the common queues, those that still exist and that the user may access. */
export async function usableQueues(messages: Message[]) {
  const names = commonQueues(messages);
  if (names.length < 2) return names;
  const queues = await Promise.all(names.map((queue) => optional(get('/queues/{queue}', { queue }))));
  return names.filter((_, index) => queues[index]);
}

export const SEVERAL_QUEUES = 'The messages are in several queues. Add queue:NAME to the filter.';

const PREVIEW_LENGTH = 200;

export function PayloadPreview({ message }: { message: Message }) {
  const { decoded, payload } = message;
  if (decoded?.value !== undefined)
    return (
      <>
        <small title={describeDecoded(decoded)}>{decoded.wrappers?.join(', ') || decoded.format}</small>{' '}
        <code>{plain(decoded.value).slice(0, PREVIEW_LENGTH)}</code>
      </>
    );
  if (payload != null && !decoded?.schema) return <code>{payload.slice(0, PREVIEW_LENGTH)}</code>;
  return <small>{decoded?.format ?? (message.payload_gone ? 'removed' : message.payload_null ? 'null' : 'binary')}</small>;
}

export const ErrorPreview = ({ message: { error_class, reason, last_error } }: { message: Message }) => (
  <>
    <b title={error_class ?? undefined}>{error_class ? withoutPackage(error_class) : reason && REASONS[reason]}</b> {last_error}
  </>
);

export const UnjudgedNotice = ({ total = 0 }: { total?: number }) =>
  total > 0 && (
    <Notice tone="warn">
      The filter could not be evaluated for {count(total, 'message')}, for example because a payload is masked or is not JSON.
    </Notice>
  );

/** Selected messages stay selected when newer ones push them off the page. Another filter or page starts a new selection. */
export function useSelection() {
  const { q, after } = useQuery();
  const page = [q, after].join();
  const [state, setState] = useState({ page, messages: [] as Message[] });
  const messages = state.page === page ? state.messages : [];
  return {
    messages,
    queue: commonQueues(messages).at(0),
    filter: messages.map(({ id }) => `id:${id}`).join(' OR '),
    has: (message: Message) => messages.some(({ id }) => id === message.id),
    set(changed: Message[], isSelected: boolean) {
      const others = messages.filter(({ id }) => !changed.some((message) => message.id === id));
      setState({ page, messages: isSelected ? [...others, ...changed] : others });
    },
  };
}

type Selection = ReturnType<typeof useSelection>;

/** Redrive and discard, for the selected messages or else for all matches. `queue` is undefined if they are in several. */
export function useBulkActions(selection: Selection, all: { queue?: string; filter: string; total: number }): Action[] {
  const filter = useQuery().pick ?? all.filter;
  const queue = all.queue ?? selection.queue ?? '';
  const total = number(selection.messages.length || all.total);
  const shared = { pick: selection.filter, disabled: !queue && SEVERAL_QUEUES };
  return [
    { ...shared, name: 'redrive', label: `Redrive ${total}`, shortcut: 'r', dialog: <RedriveDialog queue={queue} filter={filter} /> },
    {
      ...shared,
      name: 'discard',
      label: `Discard ${total}`,
      shortcut: 'd',
      danger: true,
      dialog: <DiscardDialog queue={queue} filter={filter} />,
    },
  ];
}

function SelectionBar({ selection }: { selection: Selection }) {
  const { messages, filter: pick } = selection;
  const canAct = useSession().roles.includes('operate') && selection.queue;
  return (
    <div className="selection">
      <b>{messages.length} selected</b>
      {canAct && <a href={withQuery({ do: 'redrive', pick })}>Redrive</a>}
      {canAct && (
        <a className="bad" href={withQuery({ do: 'discard', pick })}>
          Discard
        </a>
      )}
      {messages.length === 2 && <a href={href('letter', messages[0].id, { with: messages[1].id })}>Compare</a>}
      <button className="link" onClick={() => selection.set(messages, false)}>
        Clear
      </button>
    </div>
  );
}

export function LetterTable({
  letters,
  filter,
  selection,
  isOneCause,
}: {
  letters: Message[];
  filter: string;
  selection?: Selection;
  isOneCause?: boolean;
}) {
  const anchor = useRef<number>();
  function toggle(letter: Message, event: MouseEvent) {
    const to = letters.indexOf(letter);
    const from = event.shiftKey ? letters.findIndex(({ id }) => id === anchor.current) : -1;
    selection?.set(from < 0 ? [letter] : letters.slice(Math.min(from, to), Math.max(from, to) + 1), !selection.has(letter));
    anchor.current = letter.id;
  }
  return (
    <>
      <Table
        label="Dead letters"
        rows={letters}
        rowKey={(m) => m.id}
        empty="No dead letters found."
        columns={[
          selection != null && {
            title: 'Select',
            header: (
              <label>
                <span className="visually-hidden">Select all on this page</span>
                <input
                  type="checkbox"
                  checked={letters.every(selection.has)}
                  onChange={(event) => selection.set(letters, event.target.checked)}
                />
              </label>
            ),
            cell: (m) => (
              <input
                type="checkbox"
                aria-label={`Select message ${m.id}`}
                checked={selection.has(m)}
                onChange={(event) => toggle(m, event.nativeEvent as MouseEvent)}
              />
            ),
          },
          { title: 'ID', cell: (m) => <a href={href('letter', m.id, { q: filter })}>{m.id}</a> },
          !isOneCause && { title: 'Queue', className: 'wide', cell: (m) => <QueueLink name={homeQueue(m)} /> },
          !isOneCause && { title: 'Error', className: 'clip', cell: (m) => <ErrorPreview message={m} /> },
          letters.some((m) => m.key) && { title: 'Key', className: 'wide', cell: (m) => m.key },
          { title: 'Payload', className: isOneCause ? 'clip' : 'clip wide', cell: (m) => <PayloadPreview message={m} /> },
          { title: 'Redrives', className: 'number wide', cell: (m) => m.redrive_count ?? 0 },
          { title: 'Died', cell: (m) => <Time at={m.died_at} /> },
        ]}
      />
      {selection && selection.messages.length > 0 && <SelectionBar selection={selection} />}
    </>
  );
}
