// Muting, merging and splitting a cause.
import { useState } from 'react';
import { request } from '../api/client';
import type { Group } from '../api/types';
import { Notice } from '../components/basics';
import { Dialog } from '../components/dialog';
import { AuditFields, Choice, Input, type Values } from '../components/forms';
import { href } from '../state/route';

export function GroupingDialog({ group }: { group: Group }) {
  const [opened] = useState(group);

  async function submit(values: Values) {
    const changed = (name: 'merged_into' | 'split_by') => {
      const value = values[name].trim();
      return value === (opened[name] ?? '') ? undefined : value || null;
    };
    const changes = {
      muted: Boolean(values.muted) === Boolean(opened.muted) ? undefined : Boolean(values.muted),
      merged_into: changed('merged_into'),
      split_by: changed('split_by'),
    };
    if (Object.values(changes).every((value) => value === undefined)) return;
    await request('patch', '/groups/{key}', { key: group.key }, { body: { ...changes, reason: values.reason || undefined } });
  }
  return (
    <Dialog title="Mute, merge or split" confirm="Save" submit={submit}>
      <Choice
        name="muted"
        label="Mute"
        help="For expected failures. They send no alerts, but count against the dead share and, without a time to triage, the time to finish. An outage still pages."
        defaultChecked={opened.muted}
      />
      <Input
        name="merged_into"
        label="Merge into"
        help={`The key of another cause of ${group.queue}. This one is ${group.key}. Clear it to undo the merge.`}
        defaultValue={opened.merged_into}
      />
      <Input
        name="split_by"
        label="Split by"
        maxLength={100}
        help="key, header.NAME or payload.PATH. Its values appear in titles and alerts. Clear it to undo the split."
        defaultValue={opened.split_by}
      />
      <AuditFields />
    </Dialog>
  );
}

/** Says where a cause's letters go, or came from. */
export function GroupingNotice({ group }: { group: Group }) {
  const links = (label: string, keys: string[]) =>
    keys.length > 0 && (
      <>
        {label}
        {keys.map((key, index) => (
          <span key={key}>
            {index > 0 && ','} <a href={href('cause', key)}>{key}</a>
          </span>
        ))}
        .{' '}
      </>
    );
  const successors = (group.moved_to ?? []).filter((key) => key !== group.merged_into);
  if (!group.merged_into && !group.split_by && !group.split_from && !group.regrouping && successors.length === 0) return null;
  return (
    <Notice>
      {links('Merged into', group.merged_into ? [group.merged_into] : [])}
      {links('Split from', group.split_from ? [group.split_from] : [])}
      {group.split_by && `Split by ${group.split_by}. `}
      {links('Letters were moved to', successors)}
      {group.regrouping && 'Its letters are being regrouped.'}
    </Notice>
  );
}
