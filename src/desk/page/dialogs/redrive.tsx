import { useState } from 'react';
import { planJob, startJob } from '../api/scans';
import type { Job, Plan } from '../api/types';
import { Dialog, PendingDialog, statusText } from '../components/dialog';
import { AuditFields, Choice, Input, NumberInput, QueueInput, type Values } from '../components/forms';
import { JobNotice, PlanFacts, Warnings, failedVersions, jobHref, loadJob } from '../components/jobs';
import { duration, number, percent } from '../lib/format';
import { useResource } from '../state/resource';

export const SAMPLE = 10;
export const RATE = 50;
export const STOP_IF = 0.05;

interface Props {
  queue: string;
  filter: string;
  isSample?: boolean;
  agesFromMs?: number;
}

export const selecting = (queue: string, filter: string) => (filter ? { queue, filter } : { queue, all: true });

/** A sample is a redrive that waits for approval after its first messages. */
export function RedriveDialog({ queue, filter, isSample, agesFromMs }: Props) {
  const [values, setValues] = useState<Values>({});
  const { sample = SAMPLE, rate = RATE, then = isSample ? 'wait' : 'continue' } = values;
  const body = {
    ...selecting(queue, filter),
    ages_from_ms: agesFromMs,
    to: values.to || undefined,
    topic: values.topic || undefined,
    force: Boolean(values.force),
    observe_seconds: Number(values.observe) || undefined,
  };
  const current = useResource<{ plan: Plan; waiting: Job[] }>(JSON.stringify(body), async (task) => {
    const plan = await planJob('/redrives', body, task);
    return { plan, waiting: await Promise.all((plan.other_jobs ?? []).map(loadJob)) };
  });
  // The form stays open while a changed destination is planned again.
  const [shown, setShown] = useState(current.data);
  if (current.data && current.data !== shown) setShown(current.data);
  if (!shown) return <PendingDialog resource={current} />;

  const { plan, waiting } = shown;
  const total = plan.remaining;
  const hasSample = total > SAMPLE;
  const hold = hasSample && then === 'wait';
  const secondsAtRate = Number(rate) ? total / Number(rate) : 0;
  const seconds = Math.max(secondsAtRate, plan.estimated_seconds ?? 0);
  const secondsMin = Math.max(secondsAtRate, plan.estimated_min_seconds ?? seconds);
  const from = secondsMin < seconds ? `${duration(Math.round(secondsMin))} to ` : '';
  // The values are empty until the first input.
  const bypasses = canBypassPause(plan) && ('rate' in values ? Boolean(values.bypass) : isSample);
  const warnings = plan.warnings.filter(({ code }) => !bypasses || code !== 'paused');

  async function submit({ reason, sample = String(SAMPLE), bypass, unproven, deployed }: Values, key: string) {
    const pace = {
      sample: hasSample || deployed ? Number(sample) : 0,
      hold,
      rate: Number(rate) || null,
      stop_if: STOP_IF,
      adaptive: true,
      bypass_pause: bypass ? true : undefined,
      without_evidence: unproven ? true : undefined,
      when_deployed: deployed ? true : undefined,
    };
    return jobHref(await startJob('/redrives', plan, { ...body, ...pace, reason }, key));
  }
  return (
    <Dialog
      title={isSample ? 'Send a sample' : 'Redrive dead letters'}
      confirm={hold ? `Send ${number(Number(sample))} of ${number(total)}` : `Redrive ${total ? number(total) : ''}`}
      disabled={current.data ? total === 0 && 'No messages can be sent.' : statusText(current)}
      onInput={setValues}
      submit={submit}
    >
      <PlanFacts plan={plan} />
      {waiting.map((job) => (
        <JobNotice key={job.id} job={job} />
      ))}
      <Warnings of={{ ...plan, warnings }} />
      {total > 0 && (
        <Choice
          name="deployed"
          label="Wait until the fix is deployed"
          help={
            hasKnownVersions(plan)
              ? `Starts when workers are active and none runs version ${failedVersions(plan)}.`
              : 'Worker versions are unknown, so one message probes for the fix at growing intervals, up to 40 times.'
          }
        />
      )}
      {canBypassPause(plan) && (
        <Choice
          name="bypass"
          label={`Deliver ${hasSample ? 'the sample' : 'these messages'} despite the pause`}
          help="All other messages wait until the queue is resumed."
          defaultChecked={isSample}
        />
      )}
      {plan.outbound && hasSample && (
        <Choice
          name="unproven"
          label="Pass the sample without evidence"
          help={
            plan.warnings.some(({ blind }) => blind)
              ? 'Otherwise the job will stop after the sample, because a second failure would not be seen.'
              : 'Otherwise the job continues only after a consumer has taken the sample.'
          }
        />
      )}
      {(plan.force || plan.skipped_by.redrive_limit > 0 || plan.skipped_by.edited > 0) && (
        <Choice name="force" label="Force" help="Includes messages that reached the redrive limit or have an edited copy." />
      )}
      <div className="fields">
        {plan.outbound ? (
          <Input name="topic" label="Destination on the broker" placeholder="Original topic" />
        ) : (
          <QueueInput name="to" label="Destination" placeholder={plan.destinations?.join(', ')} />
        )}
        {plan.outbound && <NumberInput name="observe" label="Seconds to observe" unit="seconds" min={1} />}
        <RateInput help={seconds >= 2 && `About ${from}${duration(Math.round(seconds))} in total.`} />
        {hasSample && <SampleInput max={total} />}
      </div>
      {hasSample && <AfterSample isSample={isSample} />}
      <AuditFields />
    </Dialog>
  );
}

export const RateInput = (props: { help?: string | false; defaultValue?: number | string }) => (
  <NumberInput name="rate" label="Messages per second" min={0.001} isDecimal defaultValue={RATE} placeholder="Unlimited" {...props} />
);

export const SampleInput = ({ max }: { max: number }) => (
  <NumberInput name="sample" label="Sample size" min={1} max={max} required defaultValue={SAMPLE} />
);

export const AfterSample = ({ isSample }: { isSample?: boolean }) => (
  <fieldset className="fields">
    <legend>After the sample</legend>
    <Choice type="radio" name="then" value="wait" label="Wait for approval" help="You decide about the rest." defaultChecked={isSample} />
    <Choice
      type="radio"
      name="then"
      value="continue"
      label="Continue"
      help={`Stops if over ${percent(STOP_IF)} fail again.`}
      defaultChecked={!isSample}
    />
  </fieldset>
);

const hasKnownVersions = (plan: Plan) =>
  !plan.outbound && !plan.home && plan.remaining > 0 && plan.versions.reduce((sum, { count }) => sum + count, 0) === plan.max_count;

/** A paused source sends nothing, not even a sample. */
const canBypassPause = (plan: Plan) => !plan.outbound && plan.warnings.some(({ code }) => code === 'paused');
