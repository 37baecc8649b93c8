import { request } from '../api/client';
import type { Group } from '../api/types';
import { Dialog } from '../components/dialog';

export function ResolveDialog({ group }: { group: Group }) {
  async function submit() {
    await request('patch', '/groups/{key}', { key: group.key }, { body: { state: 'resolved' } });
  }
  return (
    <Dialog title="Resolve this cause" confirm="Mark as resolved" submit={submit}>
      <p>Its dead letters stay until you redrive or discard them. A new failure reopens the cause as a regression.</p>
    </Dialog>
  );
}
