import { useState } from 'react';
import { post } from '../api/client';
import type { Message, Schema } from '../api/types';
import { Facts, Notice } from '../components/basics';
import { Diff } from '../components/code';
import { Dialog, statusText } from '../components/dialog';
import { AuditFields, Choice, Input, TextArea, type Values } from '../components/forms';
import { TopicsFact, Warnings } from '../components/jobs';
import { restoreLineEndings } from '../lib/diff';
import { indent, jsonError, objectError, stringifyWithRaw } from '../lib/json';
import { useResource } from '../state/resource';
import { href } from '../state/route';

interface Props {
  queue: string;
  message: Message;
  payload: string;
  /** The text of the decoded value, which is then edited instead of the payload. */
  decoded?: string;
  headers: string;
}

/** Edits the payload and the headers as text. JSON is indented, and the server applies only its changes to the original. */
export function EditDialog({ queue, message, payload: stored, decoded, headers }: Props) {
  const isJson = decoded == null ? !message.decoded && !jsonError(stored) : message.decoded?.format !== 'text';
  const payload = isJson ? indent(decoded ?? stored) : (decoded ?? stored);
  const payloadMember = isJson || decoded != null ? 'payload_decoded' : 'payload';
  const [edited, setEdited] = useState({ payload, headers, topic: '' });
  const topic = edited.topic || undefined;
  const path = { queue, id: message.id };
  // Only the destination is checked, and whether the payload is replaced.
  const dryRun = stringifyWithRaw({ dry_run: true, force: true, topic }, edited.payload === payload ? { headers } : { payload: '""' });
  const check = useResource(dryRun, async () =>
    message.source ? ((await post('/queues/{queue}/messages/{id}/edit', path, dryRun)) as Schema['SendCheck']) : null,
  );
  const newPayload = edited.payload === payload ? undefined : edited.payload;
  const newHeaders = edited.headers === headers ? undefined : edited.headers;
  const error = (!jsonError(payload) && jsonError(edited.payload)) || objectError(edited.headers);

  async function submit({ reason, force }: Values) {
    const body = stringifyWithRaw({ [payloadMember]: newPayload, reason, topic, force: Boolean(force) }, { headers: newHeaders });
    const copy = await post('/queues/{queue}/messages/{id}/edit', path, body);
    return href('letter', copy.id);
  }
  return (
    <Dialog
      title={`Edit message ${message.id}`}
      confirm="Send the copy"
      wide
      disabled={
        error ||
        (newPayload == null && newHeaders == null && 'No changes yet.') ||
        (message.source != null && check.status === 'loading' && statusText(check))
      }
      onInput={(values) =>
        setEdited({ payload: restoreLineEndings(payload, values.payload), headers: values.headers, topic: values.topic })
      }
      submit={submit}
    >
      <p>
        An edited copy is sent as a new message. The original is kept, and redrives skip it.{' '}
        {message.masked && 'Fields left as [masked] keep their values.'}
      </p>
      {check.data?.outbound && (
        <Facts>
          <TopicsFact topics={check.data.topics} />
        </Facts>
      )}
      {check.data && <Warnings of={check.data} />}
      {check.status === 'error' && <Notice tone="bad">{statusText(check)}</Notice>}
      <TextArea name="payload" label="Payload" rows={12} defaultValue={payload} />
      <TextArea name="headers" label="Headers" rows={4} defaultValue={headers} />
      {!error && <Diff before={indent(payload)} after={indent(edited.payload)} />}
      <Diff before={headers} after={edited.headers} />
      {message.source && !message.source.live && <Input name="topic" label="Destination on the broker" placeholder="Original topic" />}
      {message.edited_to && <Choice name="force" label="Send another copy" help={`Copy ${message.edited_to} was already sent.`} required />}
      <AuditFields />
    </Dialog>
  );
}
