import { planJob, startJob } from '../api/scans';
import type { Plan, Schema } from '../api/types';
import { Dialog, PendingDialog } from '../components/dialog';
import { AuditFields, Choice } from '../components/forms';
import { PlanFacts, jobHref } from '../components/jobs';
import { capitalize, number } from '../lib/format';
import { useResource } from '../state/resource';
import { selecting } from './redrive';

const CATEGORIES: Record<Schema['DiscardReason'], string> = {
  fixed: 'Handled another way',
  obsolete: 'No longer needed',
  duplicate: 'Already processed',
  'bad data': 'Can never succeed',
  test: 'Not real traffic',
  other: 'Explain below',
};

export function DiscardDialog({ queue, filter, category }: { queue: string; filter: string; category?: Schema['DiscardReason'] }) {
  const body = selecting(queue, filter);
  const resource = useResource<Plan>(JSON.stringify(body), (task) => planJob('/discards', { ...body, why: 'other' }, task));
  const plan = resource.data;
  if (!plan) return <PendingDialog resource={resource} />;
  return (
    <Dialog
      title="Discard dead letters"
      confirm={plan.remaining ? `Discard ${number(plan.remaining)}` : 'Discard'}
      danger
      disabled={plan.remaining === 0 && 'No messages can be discarded.'}
      submit={async ({ why, reason }, key) => jobHref(await startJob('/discards', plan, { ...body, why, reason }, key))}
    >
      <PlanFacts plan={plan} />
      <fieldset className="fields">
        <legend>Category</legend>
        {Object.entries(CATEGORIES).map(([value, help]) => (
          <Choice
            key={value}
            type="radio"
            name="why"
            value={value}
            label={capitalize(value)}
            help={help}
            required
            defaultChecked={value === category}
          />
        ))}
      </fieldset>
      <AuditFields />
      <small>Discarded messages can be restored for 24 hours.</small>
    </Dialog>
  );
}
