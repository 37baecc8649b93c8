// Dialogs that act on one schedule.
import { useState } from 'react';
import { post } from '../api/client';
import type { Schema } from '../api/types';
import { Dialog } from '../components/dialog';
import { AuditFields } from '../components/forms';

export const RunScheduleDialog = ({ queue, name }: Schema['Schedule']) => (
  <Dialog
    title={`Run ${name} now`}
    confirm="Run now"
    submit={({ reason }) => post('/queues/{queue}/schedules/{key}/run', { queue, key: name }, { reason })}
  >
    <p>One additional run is enqueued. The next times stay the same.</p>
    <AuditFields />
  </Dialog>
);

export function PauseScheduleDialog({ queue, name, paused }: Schema['Schedule']) {
  // The button keeps its meaning if the schedule changes meanwhile.
  const [resumes] = useState(paused);
  const verb = resumes ? 'Resume' : 'Pause';
  const path = resumes ? '/queues/{queue}/schedules/{key}/resume' : '/queues/{queue}/schedules/{key}/pause';
  return (
    <Dialog title={`${verb} ${name}`} confirm={verb} submit={({ reason }) => post(path, { queue, key: name }, { reason })}>
      <p>
        {resumes
          ? 'The schedule continues with its next time. The times during the pause do not run.'
          : 'No further run is enqueued until the schedule is resumed. Applying a policy file again does not end the pause.'}
      </p>
      <AuditFields />
    </Dialog>
  );
}
