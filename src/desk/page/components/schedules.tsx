// A queue's schedules.
import type { Schema } from '../api/types';
import { number, sentence } from '../lib/format';
import { href } from '../state/route';
import { Badge, Card, Fact, Facts, Time, type Tone } from './basics';
import { RowAction } from './dialog';

type Schedule = Schema['Schedule'];
type Run = NonNullable<Schedule['last_run']>;

const OUTCOMES: Record<Run['outcome'], { label: string; tone: Tone }> = {
  pending: { label: 'Pending', tone: 'neutral' },
  failing: { label: 'Failing', tone: 'warn' },
  redriven: { label: 'Redriven', tone: 'info' },
  succeeded: { label: 'Succeeded', tone: 'good' },
  dead: { label: 'Dead', tone: 'bad' },
  discarded: { label: 'Discarded', tone: 'neutral' },
};

const RunOutcome = ({ id, due_at, outcome }: Run) => (
  <>
    <Badge tone={OUTCOMES[outcome].tone}>{OUTCOMES[outcome].label}</Badge> <a href={href('letter', id)}>Message {id}</a>, due{' '}
    <Time at={due_at} />
  </>
);

const withoutSeconds = (time: string) => time.slice(0, -':00'.length);

function ScheduleItem({ schedule }: { schedule: Schedule }) {
  const { name, cron, time_zone, paused, problem, next, last_run, last_finished_run, missed, skipped } = schedule;
  return (
    <li>
      <header>
        <b>{name}</b> <code>{cron}</code> <small>{time_zone}</small> {paused && <Badge tone="warn">Paused</Badge>}{' '}
        <span>
          <RowAction name="run-schedule" id={name} label="Run now" />{' '}
          <RowAction name="pause-schedule" id={name} label={paused ? 'Resume' : 'Pause'} />
        </span>
      </header>
      <Facts>
        <Fact label="Problem">{problem && sentence(problem)}</Fact>
        <Fact label="Next times">
          {next.length > 0
            ? next.map(({ at, local }) => (
                <span key={at} className="due-time">
                  {withoutSeconds(local)}{' '}
                </span>
              ))
            : 'None'}
        </Fact>
        <Fact label="Current run">{last_run && last_run.id !== last_finished_run?.id && <RunOutcome {...last_run} />}</Fact>
        <Fact label="Last outcome">{last_finished_run ? <RunOutcome {...last_finished_run} /> : 'None yet'}</Fact>
        <Fact label="Missed runs">{number(missed)}</Fact>
        <Fact label="Skipped runs">{skipped > 0 && number(skipped)}</Fact>
      </Facts>
    </li>
  );
}

export const SchedulesCard = ({ schedules }: { schedules: Schedule[] }) => (
  <Card title="Schedules" aside={<small>Next times are in each schedule's zone</small>}>
    <ul className="schedules">
      {schedules.map((schedule) => (
        <ScheduleItem key={schedule.name} schedule={schedule} />
      ))}
    </ul>
  </Card>
);
