import { useState } from 'react';
import { request } from '../api/client';
import type { Group } from '../api/types';
import { Notice } from '../components/basics';
import { isAcknowledged } from '../components/causes';
import { Dialog } from '../components/dialog';
import { Choice, Input, TextArea, type Values } from '../components/forms';
import { mergePatch } from '../lib/json';
import { useSession } from '../state/session';

export function NoteDialog({ group }: { group: Group }) {
  const user = useSession().name ?? localStorage.getItem('actor') ?? '';
  const [opened] = useState(group);
  const [wasAcknowledged] = useState(isAcknowledged(group));

  async function submit({ owner, note, acknowledge, overwrite }: Values) {
    const changes = mergePatch(opened, { ...opened, owner: owner || null, note: note || null });
    // Sending the state again would replace the acknowledgement's duration.
    if (Boolean(acknowledge) !== wasAcknowledged) changes.state = acknowledge ? 'acknowledged' : 'open';
    const seen = overwrite ? group : opened;
    if (Object.keys(changes).length === 0) return;
    await request('patch', '/groups/{key}', { key: group.key }, { body: { ...changes, expected: { owner: seen.owner, note: seen.note } } });
  }
  return (
    <Dialog title="Owner and note" confirm="Save" submit={submit}>
      <Input name="owner" label="Owner" maxLength={128} defaultValue={opened.owner ?? user} />
      <TextArea name="note" label="Note" rows={4} maxLength={4096} defaultValue={opened.note ?? ''} />
      {opened.state !== 'resolved' && (
        <Choice
          name="acknowledge"
          label="Acknowledge"
          help="While that lasts, by default for up to a day, only a surge or an outage pages again."
          defaultChecked
        />
      )}
      {(group.owner !== opened.owner || group.note !== opened.note) && (
        <>
          <Notice tone="warn">
            Changed by someone else. Owner: {group.owner ?? 'none'}. Note: {group.note ?? 'none'}
          </Notice>
          <Choice key={[group.owner, group.note].join()} name="overwrite" label="Apply my changes anyway" />
        </>
      )}
    </Dialog>
  );
}
