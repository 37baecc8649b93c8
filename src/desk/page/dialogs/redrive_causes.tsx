// Redrives several causes with one confirmation: one plan and one job per queue, all with the same fence.
import { useState } from 'react';
import { hasStatus, type Task } from '../api/client';
import { planJob, startJob } from '../api/scans';
import type { Group, Plan } from '../api/types';
import { Fact, Facts, Notice } from '../components/basics';
import { CauseTitle } from '../components/causes';
import { Dialog, PendingDialog } from '../components/dialog';
import { AuditFields, Choice, type Values } from '../components/forms';
import { TopicsFact, Warnings, skipSummary } from '../components/jobs';
import { term } from '../lib/filter';
import { count, number, sum } from '../lib/format';
import { useResource } from '../state/resource';
import { href } from '../state/route';
import { AfterSample, RATE, RateInput, SAMPLE, STOP_IF, SampleInput } from './redrive';

interface Props {
  causes: Group[];
  /** Narrows the selection within the causes. */
  letterFilter?: string;
}

interface Part {
  body: { queue: string; filter: string };
  causes: Group[];
  plan: Plan;
}

async function planAll({ causes: all, letterFilter }: Props, task: Task) {
  const parts: Part[] = [];
  const leftOut: string[] = [];
  for (const queue of [...new Set(all.map((cause) => cause.queue))].sort()) {
    const causes = all.filter((cause) => cause.queue === queue);
    const keys = causes.map(({ key }) => term('group', key)).join(' OR ');
    const body = { queue, filter: letterFilter ? `(${keys}) (${letterFilter})` : keys };
    const first = parts.at(0)?.plan;
    try {
      const plan = await planJob('/redrives', { ...body, fence: first?.fence, ages_from_ms: first?.ages_from_ms }, task);
      parts.push({ body, causes, plan });
    } catch (error) {
      if (!hasStatus(error, 403, 404)) throw error;
      leftOut.push(`${queue} is left out: ${error.message}`);
    }
  }
  return { parts, leftOut };
}

const PartFacts = ({ body, causes, plan }: Part) => (
  <>
    <Facts>
      <Fact label={body.queue}>
        <b>{count(plan.remaining, 'message')}</b>
        {causes.map((cause) => (
          <span key={cause.key} className="block">
            <CauseTitle group={cause} />
          </span>
        ))}
      </Fact>
      <TopicsFact topics={plan.topics} />
      <Fact label="Skipped">{skipSummary(plan)}</Fact>
    </Facts>
    <Warnings of={plan} />
  </>
);

export function RedriveCausesDialog(props: Props) {
  const [values, setValues] = useState<Values>({});
  // The key is constant, so causes that join the list later do not change the plan.
  const planned = useResource('plans', (task: Task) => planAll(props, task));
  if (!planned.data) return <PendingDialog resource={planned} />;

  const { parts, leftOut } = planned.data;
  const sending = parts.filter(({ plan }) => plan.remaining > 0);
  const total = sum(sending.map(({ plan }) => plan.remaining));
  const largest = Math.max(0, ...sending.map(({ plan }) => plan.remaining));
  const totalRate = Number(values.rate ?? RATE) * sending.length;

  async function submit({ reason, rate, sample, then, deployed }: Values, key: string) {
    const paceOf = ({ remaining }: Plan) => ({
      sample: remaining > Number(sample) || deployed ? Number(sample) : 0,
      hold: remaining > Number(sample) && then === 'wait',
      rate: Number(rate) || null,
      stop_if: STOP_IF,
      adaptive: true,
      when_deployed: deployed ? true : undefined,
    });
    const failures: string[] = [];
    for (const [index, { body, plan }] of sending.entries())
      await startJob('/redrives', plan, { ...body, ...paceOf(plan), reason }, `${key}-${index}`).catch((error) =>
        failures.push(`${body.queue}: ${error.message}`),
      );
    if (failures.length === 0) return href('redrives');
    const started = sending.length - failures.length;
    throw new Error(`Started ${started} of ${count(sending.length, 'job')}. ${failures.join(' ')} Confirm again to retry the rest.`);
  }
  return (
    <Dialog
      title="Redrive causes"
      confirm={`Redrive ${number(total)} in ${count(sending.length, 'queue')}`}
      disabled={total === 0 && 'No messages can be sent.'}
      onInput={setValues}
      submit={submit}
    >
      <p>
        Each queue gets its own job, with its own sample and rate; a queue with no more messages than the sample sends them all. Later dead
        letters are excluded.
      </p>
      {leftOut.map((text) => (
        <Notice key={text} tone="warn">
          {text}
        </Notice>
      ))}
      {parts.map((part) => (
        <PartFacts key={part.body.queue} {...part} />
      ))}
      {total > 0 && (
        <Choice
          name="deployed"
          label="Wait until the fix is deployed"
          help="Each job starts when its queue has active workers and none runs a version that failed. Without versions, it probes for the fix."
        />
      )}
      <div className="fields">
        <RateInput help={sending.length > 1 && totalRate > 0 && `Per queue; up to ${number(totalRate)} in total.`} />
        {largest > SAMPLE && <SampleInput max={largest} />}
      </div>
      {largest > SAMPLE && <AfterSample />}
      <AuditFields />
    </Dialog>
  );
}
