import { useState, type PointerEvent } from 'react';
import { get, optional } from '../api/client';
import type { Schema } from '../api/types';
import { duration, exactTime, number, sum, toDate } from '../lib/format';
import { Card, type Tone } from './basics';
import { Tabs } from './table';

/** `values` are dead letters. `retried` are further failures, which are stacked on them. */
export function Bars({ values, retried = [], label, large }: { values: number[]; retried?: number[]; label: string; large?: boolean }) {
  const totals = values.map((value, index) => value + (retried[index] ?? 0));
  const max = Math.max(1, ...totals);
  const path = (heights: number[]) =>
    heights.map((value, index) => (value ? `M${index * 4} 100v-${Math.max(6, (value / max) * 100)}h3V100z` : '')).join('');
  return (
    <svg
      className={large ? 'bars large' : 'bars'}
      viewBox={`0 0 ${values.length * 4} 100`}
      preserveAspectRatio="none"
      role="img"
      aria-label={`${label}: ${number(sum(totals))}`}
    >
      {retried.length > 0 && <path className="warn" d={path(totals)} />}
      <path className="bad" d={path(values)} />
      {large && <rect className="unfinished" x={values.length * 4 - 4} width={4} height={100} />}
    </svg>
  );
}

export function Meter({ parts, total }: { parts: { label: string; value: number; tone: Tone }[]; total: number }) {
  return (
    <div className="meter" role="img" aria-label={parts.map(({ label, value }) => `${label}: ${number(value)}`).join(', ')}>
      {parts.map(
        ({ label, value, tone }) => value > 0 && <span key={label} className={tone} style={{ width: `${(value / total) * 100}%` }} />,
      )}
    </div>
  );
}

interface LineChartProps {
  title: string;
  stats: Schema['Stats'];
  series: { label: string; tone: Tone; values: (number | null)[] }[];
  format?(value: number): string;
  /** The legend shows the sum of the period instead of the latest value. */
  isCounter?: boolean;
}

/** The last interval is unfinished, so its count is a lower bound. It can show a rise, but not a fall. */
const withoutFalseDrop = (values: (number | null)[]) => (Number(values.at(-1)) < Number(values.at(-2)) ? values.slice(0, -1) : values);

function LineChart({ title, stats, series, format = number, isCounter }: LineChartProps) {
  const [cursor, setCursor] = useState<number>();
  const last = Math.max(1, series[0].values.length - 1);
  const max = Math.max(1, ...series.flatMap(({ values }) => values.map(Number)));
  const timeAt = (index: number) => exactTime(toDate(stats.from).getTime() + index * stats.resolution_seconds * 1000, false);
  const line = (values: (number | null)[]) =>
    values.map((value, x) => (value == null ? '' : `${values[x - 1] == null ? 'M' : 'L'}${x} ${100 - (value / max) * 100}h0`)).join('');

  function onPointerMove(event: PointerEvent) {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    setCursor(Math.round(((event.clientX - left) / width) * last));
  }
  return (
    <figure className="chart">
      <figcaption>
        <b>{title}</b>
        <small>{cursor == null ? `0 to ${format(max)}` : timeAt(cursor) + (isCounter && cursor === last ? ', so far' : '')}</small>
      </figcaption>
      <svg
        viewBox={`0 0 ${last} 100`}
        preserveAspectRatio="none"
        role="img"
        aria-label={title}
        onPointerMove={onPointerMove}
        onPointerLeave={() => setCursor(undefined)}
      >
        <path className="grid" d={`M0 0H${last}M0 50H${last}M0 100H${last}${cursor == null ? '' : `M${cursor} 0V100`}`} />
        {series.map(({ label, tone, values }) => {
          const drawn = isCounter ? withoutFalseDrop(values) : values;
          return (
            <g key={label} className={tone}>
              <path d={line(drawn)} />
              <path className="latest" d={line(drawn.map((value, x) => (x === (cursor ?? drawn.length - 1) ? value : null)))} />
            </g>
          );
        })}
      </svg>
      <small className="axis">
        <span>{timeAt(0)}</span>
        <span>now</span>
      </small>
      <div className="legend">
        {series.map(({ label, tone, values }) => (
          <small key={label} className={tone}>
            {label} <b>{format(cursor == null && isCounter ? sum(values.map(Number)) : (values.at(cursor ?? -1) ?? 0))}</b>
          </small>
        ))}
      </div>
    </figure>
  );
}

const RANGES: Record<string, { label: string; resolution: string }> = {
  '1h': { label: 'Hour', resolution: '1m' },
  '24h': { label: 'Day', resolution: '10m' },
  '7d': { label: 'Week', resolution: '1h' },
};

export async function loadHistory(queue: string | undefined, requested = '') {
  const range = Object.hasOwn(RANGES, requested) ? requested : '1h';
  const stats = await optional(get('/stats', { queue, from: range, resolution: RANGES[range].resolution }));
  return stats && { stats, range };
}

export const History = ({ stats, range }: { stats: Schema['Stats']; range: string }) => (
  <Card title="History" aside={<Tabs parameter="range" current={range} tabs={RANGES} />}>
    <div className="charts">
      <LineChart
        title={`Traffic per ${duration(stats.resolution_seconds)}`}
        stats={stats}
        isCounter
        series={[
          { label: 'Enqueued', tone: 'info', values: stats.arrivals },
          { label: 'Succeeded', tone: 'good', values: stats.successes },
          { label: 'Failed', tone: 'warn', values: stats.failures },
          { label: 'Dead', tone: 'bad', values: stats.deaths },
        ]}
      />
      <LineChart title="Backlog" stats={stats} series={[{ label: 'Pending', tone: 'info', values: stats.waiting }]} />
      <LineChart
        title="Age"
        stats={stats}
        format={duration}
        series={[
          { label: 'Oldest unfinished', tone: 'info', values: stats.oldest_unfinished_seconds ?? [] },
          { label: 'Oldest ready message', tone: 'warn', values: stats.oldest_seconds },
        ]}
      />
    </div>
  </Card>
);
