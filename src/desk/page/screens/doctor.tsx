// The diagnostic findings of all queues, grouped by check.
import { Fragment, useState } from 'react';
import { get } from '../api/client';
import type { Schema } from '../api/types';
import { Badge, Card, PageHeader, QueueLink } from '../components/basics';
import { defineScreen } from '../components/screen';
import { count, number } from '../lib/format';
import type { LoadTask } from '../state/resource';
import { href, useQuery, type Route } from '../state/route';

type Finding = Schema['Finding'];
interface Data {
  findings: Finding[];
  isComplete: boolean;
}

const EXAMPLE_QUEUES = 3;
const SEVERITIES = {
  critical: { label: 'Critical', tone: 'bad', rank: 0 },
  warn: { label: 'Warning', tone: 'warn', rank: 1 },
  info: { label: 'Info', tone: 'info', rank: 2 },
} as const;

/** The title of a check, and the setting that resolves it. */
const CHECKS: Partial<Record<string, [string, (keyof Schema['Policy'])?]>> = {
  D01: ['Dead letters are deleted almost immediately', 'retention'],
  D02: ['Short dead-letter retention', 'retention'],
  D03: ['Unusual attempt limit', 'max_retries'],
  D04: ['A short outage exhausts all retries', 'protect'],
  D05: ['Lease is too short', 'lease_seconds'],
  D06: ['No workers'],
  D07: ['Misconfigured dead-letter queue', 'dead_target'],
  D08: ['Redrive limit reached'],
  D09: ['Dead letters expire soon', 'retention'],
  D10: ['Unacknowledged causes'],
  D11: ['No owner and no alerts', 'owner'],
  D12: ['Disk is full'],
  D13: ['Most failures share a key'],
  D14: ['Most failures share a worker version'],
  D15: ['Destination is unavailable'],
  D16: ['Failures have no error class'],
  D17: ['Too many distinct causes'],
  D18: ['Clock is wrong'],
  D19: ['No token is required'],
  D20: ['Audit log is almost full'],
  D21: ['No owner', 'owner'],
  D22: ['Shared dead-letter queue has several owners'],
  D23: ['Messages can loop forever', 'max_deliveries'],
  D24: ['Expired messages have no worker'],
  D25: ['Node is unreachable'],
  D26: ['Disk of a standby is full'],
  D27: ['Standby is outdated'],
  D28: ['Fewer than three nodes'],
  D29: ['Policy is overridden'],
  D30: ['Mask matches nothing'],
  D32: ['Alerts have no receiver'],
  D40: ['Memory is running out'],
  D41: ['Requests wait for memory'],
  D42: ['Certificate expiry'],
  D43: ['Expired messages accumulate', 'retention'],
  D44: ['Disk is filling up'],
  D50: ['Kafka does not confirm writes'],
  D51: ['Standby is not ready'],
  D52: ['Kafka errors'],
  D53: ['Foreign records in the cluster topic'],
  D54: ['Settings differ between nodes'],
  D55: ['Listener is missing or unreachable'],
  D56: ['Log was moved aside'],
  D116: ['Disk is hung'],
  D60: ['Source errors and warnings'],
  D61: ['Source is not reading'],
  D62: ['Source is far behind'],
  D63: ['Source has missed records'],
  D64: ['Consumer group is stuck'],
  D65: ['Parked keys have stopped the source'],
  D119: ['Credentials of a source cannot be renewed'],
  D120: ['Credentials for Kafka cannot be renewed'],
  D130: ['An attempt runs far longer than usual', 'max_attempt_seconds'],
  D131: ['A cause keeps failing'],
  D132: ['The queue is unhealthy'],
  D70: ['Short webhook retry period'],
  D71: ['No alert for a failing webhook'],
  D72: ['Webhook endpoint is gone'],
  D73: ['OIDC token is not sent'],
  D74: ['Dead-letter topic has no subscription'],
  D90: ['Sessions are not in effect'],
  D91: ['Maximum size is not enforced'],
  D92: ['Delayed retries are not in effect'],
  D93: ['RabbitMQ settings without effect'],
  D95: ['Access policy is not enforced'],
  D96: ['Messages are not encrypted'],
  D97: ['Push credentials are withheld'],
  D98: ['Push format is not in effect'],
  D99: ['Webhook delivery is throttled'],
  D110: ['Retention waits after a clock jump'],
  D111: ['Retention waits after a restore'],
  D112: ['Clocks differ between nodes'],
  D113: ['Data on the disk is damaged'],
  D114: ['Log is not being verified'],
  D115: ['Log of a node is damaged'],
  D117: ['Too many reported errors wait'],
  D118: ['Reported errors are ambiguous'],
  D135: ['Keys have no effect'],
  D136: ['Nixie cannot see failures'],
  D150: ['No backup'],
  D151: ['Backup is behind'],
  D177: ['No backup follows the restored server'],
  D153: ['Backup is overdue'],
  D152: ['Token expires soon'],
  D160: ['Work is held back'],
  D170: ['Undeclared parking lot'],
  D171: ['Messages to adopt'],
  D172: ['Error queue needs a mapping'],
  D173: ['Unmasked error queue'],
  D174: ['Mapping names an unusable queue'],
  D175: ['Origin missing from allow_from'],
  D180: ['Compaction copies often'],
  D182: ['Alerts are not delivered'],
  D183: ['Clients are refused at a limit'],
  D184: ['Settings are invalid'],
  D185: ['Certificate has other names'],
  D186: ['External endpoints fail'],
  D187: ['Heartbeat is not recorded'],
  D181: ['Unknown time zone'],
};

async function load({ query: { queue } }: Route, task: LoadTask<Data>): Promise<Data> {
  let findings: Finding[] = [];
  for (let after = ''; ;) {
    const page = await get('/doctor', { queue, after }, task);
    findings = findings.concat(page.findings);
    if (!page.next) return { findings, isComplete: true };
    after = page.next;
    task.partial({ findings, isComplete: false });
    task.progress('Checking more queues.');
  }
}

export function FindingItem({ finding: { code, queue, fact, fix } }: { finding: Finding }) {
  const setting = CHECKS[code]?.[1];
  return (
    <li>
      <div>
        {queue ? <QueueLink name={queue} /> : <b>Server</b>}: {fact}.
        <p>
          {queue && setting ? (
            <a href={href('queue', queue, { do: 'settings', id: setting })}>Open the setting</a>
          ) : (
            <>
              Suggestion: <code>{fix}</code>
            </>
          )}
        </p>
      </div>
    </li>
  );
}

/** The findings of each check and severity, the most severe first. Those of the server stay apart from those of queues. */
function groupsOf(findings: Finding[]): [string, Finding[]][] {
  const groups = new Map<string, Finding[]>();
  for (const finding of [...findings].sort((a, b) => SEVERITIES[a.severity].rank - SEVERITIES[b.severity].rank)) {
    const key = `${finding.code} ${finding.severity} ${finding.queue ? 'queue' : 'server'}`;
    const group = groups.get(key) ?? [];
    group.push(finding);
    groups.set(key, group);
  }
  return [...groups];
}

function Summary({ findings, queues }: { findings: Finding[]; queues: string[] }) {
  const [{ fact, fix }] = findings;
  const isUniform = findings.every((finding) => finding.fact === fact && finding.fix === fix);
  return (
    <li>
      <div>
        <b>{count(queues.length, 'queue')}</b> (
        {queues.slice(0, EXAMPLE_QUEUES).map((name) => (
          <Fragment key={name}>
            <QueueLink name={name} />,{' '}
          </Fragment>
        ))}
        …){isUniform ? '' : `, for example ${queues[0]}`}: {fact}.
        <p>
          Suggestion: <code>{fix}</code>
        </p>
      </div>
    </li>
  );
}

function Check({ findings }: { findings: Finding[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const [{ code, severity }] = findings;
  const { label, tone } = SEVERITIES[severity];
  const queues = [...new Set(findings.flatMap(({ queue }) => queue ?? []))];
  const isSummarized = !showsAll && queues.length > EXAMPLE_QUEUES;
  return (
    <Card
      title={CHECKS[code]?.[0] ?? `Check ${code}`}
      aside={
        <>
          <small>{code}</small>
          <Badge tone={tone}>{label}</Badge>
        </>
      }
    >
      <ul className="items">
        {isSummarized ? (
          <Summary findings={findings} queues={queues} />
        ) : (
          findings.map((finding, index) => <FindingItem key={index} finding={finding} />)
        )}
      </ul>
      {isSummarized && (
        <button className="link" onClick={() => setShowsAll(true)}>
          Show all {number(queues.length)}
        </button>
      )}
    </Card>
  );
}

function View({ findings, isComplete }: Data) {
  const { queue } = useQuery();
  const groups = groupsOf(findings);
  return (
    <>
      <PageHeader title={isComplete ? `Doctor: ${count(groups.length, 'finding')}` : 'Doctor'}>
        Settings and conditions that can delay or lose messages. Findings marked Info are advice.{' '}
        {queue && (
          <>
            Showing {queue} only. <a href={href('doctor')}>Show all</a>
          </>
        )}
      </PageHeader>
      {groups.map(([key, group]) => (
        <Check key={key} findings={group} />
      ))}
    </>
  );
}

export const Doctor = defineScreen(load, View, () => 30_000);
