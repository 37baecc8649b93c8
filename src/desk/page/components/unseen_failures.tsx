// The notice that Nixie cannot see a queue's failures, and its dismissal.
import { post } from '../api/client';
import type { Schema } from '../api/types';
import { sentence } from '../lib/format';
import { Notice } from './basics';
import { Dialog } from './dialog';
import { ActorField } from './forms';

export const UnseenFailuresNotice = ({ summary, fix }: Schema['UnseenFailures']) => (
  <Notice tone="warn">
    <b>{sentence(summary)}</b> {sentence(fix)}
  </Notice>
);

export const DismissDialog = ({ queue }: { queue: string }) => (
  <Dialog
    title={`Dismiss the notice of ${queue}`}
    confirm="Dismiss"
    submit={() => post('/queues/{queue}/unseen-failures/dismiss', { queue }, {})}
  >
    <p>
      Failed messages still count as succeeded. <code>nixie dismiss --undo</code> brings the notice back.
    </p>
    <ActorField />
  </Dialog>
);
