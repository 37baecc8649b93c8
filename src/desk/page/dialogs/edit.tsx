import { useState } from 'react';
import { post } from '../api/client';
import type { Message } from '../api/types';
import { Diff } from '../components/code';
import { Dialog } from '../components/dialog';
import { AuditFields, Choice, TextArea, type Values } from '../components/forms';
import { restoreLineEndings } from '../lib/diff';
import { indent, jsonError, objectError, stringifyWithRaw } from '../lib/json';
import { href } from '../state/route';

/** Edits the payload and the headers as text, so everything that the user leaves alone is sent as it was written. */
export function EditDialog({ queue, message, payload, headers }: { queue: string; message: Message; payload: string; headers: string }) {
  const [edited, setEdited] = useState({ payload, headers });
  const newPayload = edited.payload === payload ? undefined : edited.payload;
  const newHeaders = edited.headers === headers ? undefined : edited.headers;
  const error = (!jsonError(payload) && jsonError(edited.payload)) || objectError(edited.headers);

  async function submit({ reason, force }: Values) {
    const body = stringifyWithRaw({ payload: newPayload, reason, force: Boolean(force) }, { headers: newHeaders });
    const copy = await post('/queues/{queue}/messages/{id}/edit', { queue, id: message.id }, body);
    return href('letter', copy.id);
  }
  return (
    <Dialog
      title={`Edit message ${message.id}`}
      confirm="Send the copy"
      wide
      disabled={error || (newPayload == null && newHeaders == null && 'No changes yet.')}
      onInput={(values) => setEdited({ payload: restoreLineEndings(payload, values.payload), headers: values.headers })}
      submit={submit}
    >
      <p>
        An edited copy is sent as a new message. The original is kept, and redrives skip it.{' '}
        {message.masked && 'Fields left as [masked] keep their values.'}
      </p>
      <TextArea name="payload" label="Payload" rows={8} defaultValue={payload} />
      <TextArea name="headers" label="Headers" rows={4} defaultValue={headers} />
      {!error && <Diff before={indent(payload)} after={indent(edited.payload)} />}
      <Diff before={headers} after={edited.headers} />
      {message.edited_to && <Choice name="force" label="Send another copy" help={`Copy ${message.edited_to} was already sent.`} required />}
      <AuditFields />
    </Dialog>
  );
}
