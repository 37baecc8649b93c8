import { useState } from 'react';
import { get, post, request } from '../api/client';
import type { Reply, Role, Schema } from '../api/types';
import { Badge, Card, PageHeader, Time } from '../components/basics';
import { CopyButton } from '../components/code';
import { Actions, Dialog, KEEP_OPEN, RowAction } from '../components/dialog';
import { AuditFields, Choice, Input, NumberInput, splitList, type Values } from '../components/forms';
import { defineScreen } from '../components/screen';
import { Table } from '../components/table';
import { useQuery } from '../state/route';

const ROLES: Record<Role, string> = {
  monitor: 'Counts and causes',
  read: 'Also messages',
  produce: 'Send messages',
  track: 'Read and cancel by uid',
  consume: 'Receive messages',
  report: 'Report errors',
  operate: 'Redrive, discard, pause',
  admin: 'Everything',
};

function CreateDialog() {
  const [created, setCreated] = useState<Schema['Token']>();
  async function submit({ name, queues, days, reason, ...checked }: Values) {
    const roles = Object.keys(ROLES).filter((role) => checked[role]);
    setCreated(
      await post('/tokens', {}, { name, roles, queues: splitList(queues), expires_seconds: Number(days) * 86400 || null, reason }),
    );
    return KEEP_OPEN;
  }
  if (created?.token)
    return (
      <Dialog title={`Token ${created.name} was created`}>
        <p>
          Store it now. It cannot be shown again. <CopyButton text={created.token} />
        </p>
        <pre>{created.token}</pre>
      </Dialog>
    );
  return (
    <Dialog title="Create a token" confirm="Create" submit={submit}>
      <Input name="name" label="Name" required maxLength={64} data-focus />
      <fieldset className="fields">
        <legend>Roles</legend>
        {Object.entries(ROLES).map(([role, help]) => (
          <Choice key={role} name={role} label={role} help={help} />
        ))}
      </fieldset>
      <div className="fields">
        <Input name="queues" label="Queues" defaultValue="*" required help="Patterns, separated by commas." />
        <NumberInput name="days" label="Lifetime (days)" unit="days" min={1} placeholder="Unlimited" />
      </div>
      <AuditFields />
    </Dialog>
  );
}

function RevokeDialog() {
  const key = useQuery().id;
  return (
    <Dialog title={`Revoke ${key}`} confirm="Revoke" danger submit={({ reason }) => request('delete', '/tokens/{key}', { key, reason })}>
      <p>Clients that use this token lose access. This cannot be undone.</p>
      <AuditFields />
    </Dialog>
  );
}

const View = ({ tokens }: Reply<'/tokens'>) => (
  <>
    <PageHeader
      title="Tokens"
      actions={
        <Actions
          actions={[
            { name: 'create', label: 'Create token', role: 'admin', primary: true, dialog: <CreateDialog /> },
            { name: 'revoke', role: 'admin', dialog: <RevokeDialog /> },
          ]}
        />
      }
    />
    <Card>
      <Table
        label="Tokens"
        rows={tokens}
        rowKey={(t) => t.name}
        empty="No named tokens."
        columns={[
          {
            title: 'Token',
            className: 'grow',
            cell: (t) => (
              <>
                <b>{t.name}</b>
                <small className="block">
                  {t.roles.join(', ')} on <code>{t.queues.join(', ')}</code>
                </small>
              </>
            ),
          },
          {
            title: 'Created',
            className: 'wide',
            cell: (t) => (
              <>
                <Time at={t.created_at} /> by {t.created_by}
              </>
            ),
          },
          {
            title: 'Expires',
            cell: (t) => (t.expired ? <Badge tone="bad">Expired</Badge> : t.expires_at ? <Time at={t.expires_at} /> : 'Never'),
          },
          { title: 'Actions', className: 'number', cell: (t) => <RowAction name="revoke" id={t.name} label="Revoke" role="admin" /> },
        ]}
      />
    </Card>
  </>
);

export const Tokens = defineScreen(() => get('/tokens'), View);
