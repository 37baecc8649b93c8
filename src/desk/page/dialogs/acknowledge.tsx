import { request } from '../api/client';
import type { Group } from '../api/types';
import { Dialog } from '../components/dialog';
import { ActorField, Select, type Values } from '../components/forms';
import { DURATIONS } from '../lib/durations';

export function AcknowledgeDialog({ group }: { group: Group }) {
  async function submit({ duration }: Values) {
    await request('patch', '/groups/{key}', { key: group.key }, { body: { state: 'acknowledged', for_seconds: DURATIONS[duration] } });
  }
  return (
    <Dialog title="Acknowledge this cause" confirm="Acknowledge" submit={submit}>
      <p>
        Its page stays open, and only a surge or an outage pages again. That ends early when you resolve the cause, or redrive or discard
        its last letter.
      </p>
      <Select
        name="duration"
        label="Duration"
        placeholder="Default"
        options={Object.keys(DURATIONS)}
        help="The default is a day or, for a cause without an error, until its burst ends."
      />
      <ActorField />
    </Dialog>
  );
}
