// Dialogs that snooze a queue's alerts, and end the snooze.
import { post } from '../api/client';
import { Dialog } from '../components/dialog';
import { ActorField, Select } from '../components/forms';
import { DURATIONS } from '../lib/durations';

const snooze = (queue: string, seconds: number) => post('/queues/{queue}/alerts/snooze', { queue }, { seconds });

export const SnoozeDialog = ({ queue }: { queue: string }) => (
  <Dialog title={`Snooze the alerts of ${queue}`} confirm="Snooze" submit={({ duration }) => snooze(queue, DURATIONS[duration])}>
    <p>The queue keeps working, and its incidents stay listed. Those that are open after the snooze are reported then.</p>
    <Select name="duration" label="Duration" options={Object.keys(DURATIONS)} defaultValue="1 hour" />
    <ActorField />
  </Dialog>
);

export const EndSnoozeDialog = ({ queue }: { queue: string }) => (
  <Dialog title={`End the snooze of ${queue}`} confirm="End the snooze" submit={() => snooze(queue, 0)}>
    <p>Open incidents that have not been reported are reported now.</p>
    <ActorField />
  </Dialog>
);
