// Ends the wait of a cause's retrying messages.
import { useState } from 'react';
import { post } from '../api/client';
import type { Group, Reply } from '../api/types';
import { Dialog, PendingDialog } from '../components/dialog';
import { AuditFields, type Values } from '../components/forms';
import { term } from '../lib/filter';
import { count, duration, number } from '../lib/format';
import { useResource } from '../state/resource';
import { RATE, RateInput } from './redrive';

export function RetryDialog({ group }: { group: Group }) {
  const { queue } = group;
  const filter = term('group', group.key);
  const [rate, setRate] = useState(RATE);
  const hurry = (body: object) => post('/queues/{queue}/hurry', { queue }, { filter, ...body });
  const plan = useResource<Reply<'/queues/{queue}/hurry', 'post'>>(filter, () => hurry({ dry_run: true }));
  if (!plan.data) return <PendingDialog resource={plan} />;
  const { count: total, fence } = plan.data;
  const seconds = rate ? total / rate : 0;
  const submit = ({ reason }: Values) => hurry({ fence, max_count: total, rate: rate || undefined, reason });
  return (
    <Dialog
      title="Retry now"
      confirm={total ? `Retry ${number(total)}` : 'Retry'}
      disabled={total === 0 && 'No messages are waiting for a retry.'}
      onInput={(values) => setRate(Number(values.rate))}
      submit={submit}
    >
      <p>
        <b>{count(total, 'message')}</b> in {queue} will skip the wait for the next attempt. Deploy the fix first: another failure uses up
        an attempt.
      </p>
      <RateInput help={seconds >= 2 && `About ${duration(Math.round(seconds))} in total.`} />
      <AuditFields />
    </Dialog>
  );
}
