// Dialogs that act on a queue or on its waiting messages.
import { useState } from 'react';
import { get, optional, post, request } from '../api/client';
import { planJob, startJob } from '../api/scans';
import type { Message, Plan, Queue } from '../api/types';
import { Notice } from '../components/basics';
import { Dialog, PendingDialog } from '../components/dialog';
import { AuditFields, Input, NumberInput, TextArea, type Values } from '../components/forms';
import { jobHref } from '../components/jobs';
import { count } from '../lib/format';
import { objectError, stringifyWithRaw } from '../lib/json';
import { useResource } from '../state/resource';
import { href } from '../state/route';

export function CreateQueueDialog() {
  async function submit({ queue, owner, reason }: Values) {
    // PUT would reset the settings of an existing queue.
    if (await optional(get('/queues/{queue}', { queue }))) throw new Error(`The queue ${queue} already exists.`);
    await request('put', '/queues/{queue}', { queue, reason }, { body: { owner: owner || null } });
    return href('queue', queue);
  }
  return (
    <Dialog title="Create a queue" confirm="Create" submit={submit}>
      <Input name="queue" label="Name" required data-focus help="Use //VHOST/NAME for a queue in another virtual host." />
      <Input name="owner" label="Owner" />
      <AuditFields />
    </Dialog>
  );
}

/** Why a queue that only collects dead letters cannot be paused. */
export const EXTERNAL_CONSUMERS = 'The consumers read from an external broker. Stop them there.';

export function PauseDialog({ queue: { queue, paused, counts } }: { queue: Queue }) {
  // The button keeps its meaning if someone else pauses or resumes the queue meanwhile.
  const [resumes] = useState(paused != null);
  const verb = resumes ? 'Resume' : 'Pause';
  return (
    <Dialog
      title={`${verb} ${queue}`}
      confirm={verb}
      submit={({ reason }) => post(resumes ? '/queues/{queue}/resume' : '/queues/{queue}/pause', { queue }, { reason })}
    >
      <p>
        {resumes
          ? `Delivery restarts. ${count(counts.ready, 'message is', 'messages are')} ready.`
          : 'Delivery stops until the queue is resumed. New messages are still accepted, and those in progress can finish.'}
      </p>
      <AuditFields />
    </Dialog>
  );
}

export const CloseBreakerDialog = ({ queue }: { queue: string }) => (
  <Dialog
    title={`Close the circuit breaker of ${queue}`}
    confirm="Close the breaker"
    submit={({ reason }) => post('/queues/{queue}/resume', { queue }, { reason })}
  >
    <p>Delivery restarts immediately, and failures count as attempts. The breaker opens again if messages keep failing.</p>
    <AuditFields />
  </Dialog>
);

export const ParkDialog = ({ queue, messageKey }: { queue: string; messageKey?: string }) => (
  <Dialog
    title={`Park a key in ${queue}`}
    confirm="Park"
    submit={({ key, reason }) => post('/queues/{queue}/park', { queue }, { key, reason })}
  >
    <Input
      name="key"
      label="Key"
      required
      maxLength={255}
      defaultValue={messageKey}
      help="Messages with this key are not delivered until it is unparked. They can still expire."
    />
    <AuditFields />
  </Dialog>
);

export const UnparkDialog = ({ queue, parked: { key, messages } }: { queue: string; parked: { key: string; messages: number } }) => (
  <Dialog
    title={`Unpark ${key}`}
    confirm={`Unpark ${count(messages, 'message')}`}
    submit={({ reason }) => post('/queues/{queue}/unpark', { queue }, { key, reason })}
  >
    <p>The messages are delivered in their original order.</p>
    <AuditFields />
  </Dialog>
);

export const CancelMessageDialog = ({ queue, id }: { queue: string; id?: string | number }) => (
  <Dialog
    title={`Cancel message ${id}`}
    confirm="Cancel the message"
    danger
    submit={({ reason }) => request('delete', '/queues/{queue}/messages/{id}', { queue, id, reason })}
  >
    <p>The message is discarded without being delivered. It can be restored for 24 hours.</p>
    <AuditFields />
  </Dialog>
);

export const DeliverNowDialog = ({ queue, id }: { queue: string; id?: string | number }) => (
  <Dialog
    title={`Deliver message ${id} now`}
    confirm="Deliver now"
    submit={({ reason }) => post('/queues/{queue}/messages/{id}/hurry', { queue, id }, { reason })}
  >
    <p>The message skips the rest of its delay.</p>
    <AuditFields />
  </Dialog>
);

export function SendDialog({ queue }: { queue: string }) {
  const [error, setError] = useState<string>();
  async function submit({ payload, headers, key, delay }: Values, idempotencyKey: string) {
    const body = stringifyWithRaw({ payload, key: key || undefined, delay_seconds: delay ? Number(delay) : undefined }, { headers });
    const message = (await request('post', '/queues/{queue}/messages', { queue }, { body, idempotencyKey })) as Message;
    return href('letter', message.id);
  }
  return (
    <Dialog
      title={`Send a message to ${queue}`}
      confirm="Send"
      disabled={error}
      onInput={({ headers }) => setError(headers && objectError(headers))}
      submit={submit}
    >
      <TextArea name="payload" label="Payload" rows={6} data-focus />
      <TextArea name="headers" label="Headers" rows={2} placeholder='{"tenant": "acme"}' />
      <div className="fields">
        <Input name="key" label="Key" />
        <NumberInput name="delay" label="Delay (seconds)" unit="seconds" />
      </div>
    </Dialog>
  );
}

export function EmptyQueueDialog({ queue: { queue, moved_letters } }: { queue: Queue }) {
  const resource = useResource<Plan>(queue, (task) => planJob('/queues/{queue}/cancel', { all: true }, task, { queue }));
  const plan = resource.data;
  if (!plan) return <PendingDialog resource={resource} />;
  return (
    <Dialog
      title={`Empty ${queue}`}
      confirm={`Discard ${count(plan.remaining, 'message')}`}
      danger
      disabled={plan.remaining === 0 && 'No messages are waiting.'}
      submit={async ({ reason }, key) => jobHref(await startJob('/queues/{queue}/cancel', plan, { all: true, reason }, key, { queue }))}
    >
      <p>
        Discards the waiting messages. Messages in progress, the queue's own dead letters and later arrivals are kept. This cannot be undone
        in bulk.
      </p>
      {moved_letters > 0 && <Notice tone="warn">This includes {count(moved_letters, 'dead letter')} from other queues.</Notice>}
      <AuditFields />
    </Dialog>
  );
}

export function DeleteQueueDialog(props: { queue: Queue }) {
  // With the fence, the server refuses the deletion if messages arrived after this count.
  const [{ queue, counts, fence, moved_letters }] = useState(props.queue);
  const [typed, setTyped] = useState('');
  return (
    <Dialog
      title={`Delete ${queue}`}
      confirm="Delete the queue"
      danger
      disabled={typed !== queue && 'Type the name to confirm.'}
      onInput={({ name }) => setTyped(name)}
      submit={({ reason }) => request('delete', '/queues/{queue}', { queue, discard: true, fence, reason }).then(() => href('queues'))}
    >
      <Notice tone="warn">
        This permanently deletes the queue, its settings,{' '}
        {count(counts.pending + counts.processing + counts.parked - moved_letters, 'unfinished message')} and{' '}
        {count(counts.dead + moved_letters, 'dead letter')}.
      </Notice>
      <Input name="name" label="Queue name" />
      <AuditFields />
    </Dialog>
  );
}
