// Causes before their first dead letter, on a server with a test clock.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { DESKTOP, PHONE, eventually } from '../browser.mjs';

const detail = readFileSync(new URL('../traces/spring.txt', import.meta.url), 'utf8');
const BUG = { permanent: false, error_class: 'java.lang.NullPointerException', error: 'no rate for BR', detail };
const POLICY = { max_retries: 3, backoff: { kind: 'fixed', base_seconds: 600, jitter: 'none' } };
const order = (country) => ({ payload: JSON.stringify({ country }) });

/** Thirty messages of `orders` have failed twice, and wait until 10:20. Returns the key of their cause. */
async function createFailingQueue(api, setClock) {
  await setClock('2026-06-01 10:00:00');
  await api.put('/queues/orders', POLICY);
  await api.enqueue('orders', 100, order('DE'));
  await api.work('orders', 100);
  await api.enqueue('orders', 30, order('BR'));
  await api.fail('orders', 30, BUG);
  await setClock('2026-06-01 10:10:00');
  await api.fail('orders', 30, BUG);
  return (await api.get('/groups?retrying=true&q=queue:orders')).groups[0].key;
}

export async function harmComesFirst(ui, api, { setClock }) {
  await setClock('2026-06-01 09:00:00');
  await api.enqueue('unattended', 5);
  await api.put('/queues/audit');
  await createFailingQueue(api, setClock);
  await api.deadLetters('billing', 200);
  await api.enqueue('orders', 7, { delay_seconds: 3600 });
  await api.put('/queues/mails', POLICY);
  await api.enqueue('mails');
  await api.fail('mails', 1, { permanent: false });

  await ui.open('');
  await ui.sees(
    /^3 problems need attention NullPointerException.* orders: 30 retrying messages.* Failing No workers unattended.* Stalled Timeout/,
  );
  await ui.open('queues');
  await ui.sees(/^orders Failing 0 0 7 0 30 0 10 min 0% unattended Stalled .* billing Healthy .* mails Healthy .* audit Healthy/, 'tbody');
  await ui.open('causes');
  await ui.sees(/^NullPointerException.* Failing 30 0 .* New 0 200 .* Retrying 1 0 /, 'tbody');
  await ui.open('queue/orders?show=retry');
  await ui.sees(/^orders Failing$/, 'h1');
  await ui.sees(/Ready 0 In progress 0 Waiting to retry 30 Scheduled 7/, '.tabs');
  await ui.sees(/NullPointerException no rate for BR/, 'tbody');
  await ui.follow('View the causes of 30 retrying messages');
  await ui.sees(/^1 cause/);
}

export async function aCauseWithoutDeadLetters(ui, api, { setClock }) {
  await ui.open(`cause/${await createFailingQueue(api, setClock)}`);
  await ui.sees(/Failing since .*Culprit \S*rateOf.*payload.country is "BR" .*100% of these messages.*Stack trace.*TaxTable.rateOf/);
  await ui.sees(/^101 no rate for BR .* 2 in 10 min 102/, 'tbody');
  await ui.lacks(/Redrive|Discard/);
  for (const viewport of [PHONE, DESKTOP]) {
    await ui.page.setViewportSize(viewport);
    await ui.sees(/^Retry now$/, '.primary');
    const { y, height } = await ui.page.getByRole('img', { name: 'Failures since 1 h ago: 60' }).boundingBox();
    assert(y + height <= viewport.height);
  }
  await ui.follow('Next page');
  await ui.sees(/^111 /, 'tbody');
  await ui.follow('payload.country is "BR"');
  await ui.sees(/^101 /, 'tbody');
}

export async function retryNowAffectsWhatWasShown(ui, api, { setClock }) {
  await ui.open(`cause/${await createFailingQueue(api, setClock)}`);
  await ui.press('Retry now');
  await ui.fill('Messages per second', '10');
  await ui.sees(/30 messages in orders.*About 3 s in total/, 'dialog');
  await setClock('2026-06-01 10:10:05');
  await api.enqueue('orders', 4, order('BR'));
  await api.fail('orders', 4, BUG);
  await ui.confirm('Retry 30');
  assert((await api.get('/queues/orders')).counts.ready < 30);
  await setClock('2026-06-01 10:10:15');
  assert.equal((await api.get('/queues/orders')).counts.ready, 30);

  await api.fail('orders', 30, BUG);
  await ui.refresh();
  await ui.sees(/4 retrying messages and 30 dead letters/);
  await ui.sees(/^Redrive 30$/, '.primary');
}

export async function aStoredDiagnosisSaysWhenItWasMade(ui, api, { setClock, isDiagnosisStored }) {
  const cause = await createFailingQueue(api, setClock);
  await ui.open(`cause/${cause}`);
  await ui.sees(/payload.country is "BR"/);
  await ui.lacks(/Compared at/);
  await eventually(async () => assert(await isDiagnosisStored()));
  await setClock('2026-06-01 18:00:00');
  await ui.refresh();
  await ui.sees(/payload.country is "BR".*Compared at 10:[01]0:00 UTC/);
}
