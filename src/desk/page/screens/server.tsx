// Version, disk, memory, cluster nodes and server settings.
import { get, optional } from '../api/client';
import type { Schema } from '../api/types';
import { Badge, Card, Fact, Facts, PageHeader, Time } from '../components/basics';
import { Meter } from '../components/charts';
import { defineScreen, type Loaded } from '../components/screen';
import { Table } from '../components/table';
import { bytes, count } from '../lib/format';

async function load() {
  const [server, config] = await Promise.all([get('/server'), optional(get('/config'))]);
  return { server, config, cluster: server.clustered ? await get('/cluster') : null };
}

const Usage = ({ title, used, max, note }: { title: string; used: number; max: number; note: string }) => (
  <Card title={title}>
    <p className="usage">
      <b>{bytes(used)}</b> of {bytes(max)}
    </p>
    <Meter total={max} parts={[{ label: 'Bytes used', value: used, tone: used > 0.8 * max ? 'bad' : 'info' }]} />
    <small>{note}</small>
  </Card>
);

function NodeBadge({ away, full, incomplete, leads }: Schema['ClusterNode']) {
  const problem = (away && 'Unreachable') || (full && 'Disk full') || (incomplete && 'Incomplete log');
  return (
    <>
      <Badge tone={leads ? 'good' : 'neutral'}>{leads ? 'Leader' : 'Standby'}</Badge> {problem && <Badge tone="bad">{problem}</Badge>}
    </>
  );
}

const View = ({ server, config, cluster }: Loaded<typeof load>) => (
  <>
    <PageHeader title="Server" badge={<Badge>{cluster ? count(cluster.count, 'node') : 'Standalone'}</Badge>}>
      Nixie {server.version}, started <Time at={server.started_at} />.
    </PageHeader>
    <div className="columns">
      <Usage
        title="Disk"
        used={server.log_bytes}
        max={server.log_capacity_bytes}
        note={`${bytes(server.log_live_bytes)} is live data. Compaction frees the rest.`}
      />
      <Usage title="Memory" used={server.memory_bytes} max={server.memory_max_bytes} note="New messages are refused at the limit." />
    </div>
    {cluster && (
      <Card title="Nodes">
        <Table
          label="Nodes"
          rows={cluster.nodes}
          rowKey={(node) => node.name}
          columns={[
            {
              title: 'Node',
              className: 'grow',
              cell: (node) => (
                <>
                  {node.name}
                  <small className="block">{node.kafka_error ?? Object.values(node.addresses).join(', ')}</small>
                </>
              ),
            },
            { title: 'State', className: 'badges', cell: (node) => <NodeBadge {...node} /> },
            { title: 'Lag', className: 'number', cell: (node) => bytes(node.behind_bytes) },
            { title: 'Version', className: 'wide', cell: (node) => node.version },
          ]}
        />
      </Card>
    )}
    {config && (
      <Card title="Configured settings">
        <Facts>
          {config.settings.map(({ name, value, from, awaits_restart }, index) => (
            <Fact key={index} label={name}>
              {value != null && (
                <>
                  <code>{value}</code> <small>from {from}</small> {awaits_restart && <Badge tone="warn">Restart required</Badge>}
                </>
              )}
            </Fact>
          ))}
        </Facts>
      </Card>
    )}
  </>
);

export const Server = defineScreen(load, View);
