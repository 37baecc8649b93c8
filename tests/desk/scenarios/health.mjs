// The verdict on a queue's health, on a server with a test clock.
import assert from 'node:assert/strict';
import { DESKTOP, PHONE } from '../browser.mjs';

const at = (seconds) => new Date(Date.UTC(2026, 5, 1, 10, 0, seconds)).toISOString().slice(0, 19).replace('T', ' ');
const RETRIES = { max_retries: 20, backoff: { kind: 'fixed', base_seconds: 30, jitter: 'none' } };
const OUTAGE = { permanent: false, error_class: 'ConnectionError', error: 'the database refused the connection' };

/** Thirty messages of `orders` fail every 30 s, for three minutes. Returns the key of their cause. */
async function createOutage(api, setClock, alongside) {
  await api.put('/queues/orders', RETRIES);
  await api.enqueue('orders', 30);
  for (let seconds = 0; seconds <= 180; seconds += 30) {
    await setClock(at(seconds));
    await api.fail('orders', 30, OUTAGE);
    await alongside?.();
  }
  return (await api.get('/queues/orders')).health.cause;
}

/** `reports` has a hung worker, `orders` an outage, `billing` a bad version, and `archive` old dead letters. */
async function createIncidents(api, setClock) {
  await setClock(at(-1200));
  await api.deadLetters('archive', 500);
  await api.put('/queues/reports', { lease_seconds: 60 });
  await api.enqueue('reports', 101);
  await api.post('/queues/reports/claim', { count: 1, worker: 'worker-1', lease_seconds: 3600 });
  await api.put('/queues/billing', RETRIES);
  await api.put('/queues/exports');
  await api.post('/queues/exports/pause');
  await setClock(at(0));
  const work = async (worker_version, count, outcome) => {
    const { messages } = await api.post('/queues/billing/claim', { count, worker: `worker-${worker_version}`, worker_version });
    await api.post('/queues/billing/settle', { items: messages.map(({ id }) => ({ id, ...outcome })) });
  };
  return createOutage(api, setClock, async () => {
    await api.enqueue('billing', 10);
    await work('1.4', 100, { action: 'succeed' });
    await api.enqueue('billing', 50);
    await work('1.5', 10, { action: 'fail', error_class: 'KeyError', error: 'currency' });
    await work('1.4', 100, { action: 'succeed' });
  });
}

export async function theWorstQueueComesFirst(ui, api, { setClock }) {
  await createIncidents(api, setClock);
  await ui.open('queues');
  await ui.sees(/^reports Stalled .* orders Failing .* billing Degraded .* exports Paused .* archive Healthy /, 'tbody');
  for (const path of ['', '?sort=name']) {
    await ui.open(path);
    await ui.sees(/^5 problems need attention/);
    await ui.sees(/^reports .* hang.* Stalled ConnectionError.* Failing billing Version "1.5" .* Degraded Timeout.* Paused$/, '.items');
  }
}

export async function theReasonIsAtTheTop(ui, api, { setClock }) {
  await createIncidents(api, setClock);
  await ui.open('queue/archive');
  await ui.sees(/^archive Healthy$/, 'h1');
  await ui.lacks(/./, '.page-header .notice');
  for (const [queue, state] of Object.entries({ reports: 'Stalled', billing: 'Degraded', orders: 'Failing' })) {
    const { reason } = (await api.get(`/queues/${queue}`)).health;
    await ui.open(`queue/${queue}`);
    await ui.sees(new RegExp(`^${queue} ${state}$`), 'h1');
    for (const viewport of [PHONE, DESKTOP]) {
      await ui.page.setViewportSize(viewport);
      const { y, height } = await ui.page.locator('.page-header .notice', { hasText: reason }).boundingBox();
      assert(y + height <= viewport.height / 2);
    }
  }
  await ui.follow(/^View the cause$/);
  await ui.sees(/^ConnectionError.* Failing$/, 'h1');
}

export async function aRecoveredCauseKeepsItsPage(ui, api, { setClock }) {
  await setClock(at(0));
  await ui.open(`cause/${await createOutage(api, setClock)}`);
  await ui.sees(/Failing$/, 'h1');
  await ui.page.locator('.bars .unfinished').waitFor();
  await setClock(at(210));
  await api.work('orders', 30);
  await setClock(at(900));
  await ui.refresh();
  await ui.sees(/^ConnectionError.* Recovered$/, 'h1');
  await ui.sees(/^No message in orders fails this way any more. First seen 10:00:00 UTC, last seen 10:03:00 UTC/, '.lead');
  await ui.page.getByRole('img', { name: 'Failures since 1 h ago: 210' }).waitFor();
  await ui.lacks(/Retry now|Redrive/);
  await setClock(at(7200));
  await ui.refresh();
  await ui.sees(/No failures in the last hour/);
  await ui.follow("View the queue's history");
  await ui.sees(/Failed 210/);
  await ui.open('');
  await ui.sees(/^Nothing needs attention/);
}

export async function internalQueuesAreFolded(ui, api, { setClock }) {
  await setClock(at(0));
  for (const queue of ['orders', 'nixie.alerts', 'celeryev.1']) await api.put(`/queues/${queue}`);
  await api.put('/queues/wait-30s', { role: 'delay' });
  await api.put('/api/queues/%2F/replies', { durable: false, auto_delete: true });
  await api.deadLetters('celeryev.2');
  for (const path of ['', 'queues']) {
    await ui.open(path);
    await ui.sees(/^celeryev.2 orders$/, '[aria-label=Queues] td:first-child');
  }
  await ui.follow('Show 4 more rows for temporary and internal queues');
  await ui.sees(/celeryev.1 .* nixie.alerts .* replies .* wait-30s/, 'tbody');
}

export async function aChartDoesNotPlunge(ui, api, { setClock }) {
  async function lastHeights() {
    const path = await ui.page.locator('[aria-label^=Traffic] .info path').first().getAttribute('d');
    return [...path.matchAll(/ ([\d.]+)h/g)].slice(-2).map(([, y]) => 100 - y);
  }
  for (const [minute, count] of [40, 40, 40, 2].entries()) {
    await setClock(at(minute * 60 + 5));
    await api.enqueue('orders', count);
  }
  await ui.open('queue/orders');
  await ui.sees(/Enqueued 122/);
  assert.deepEqual(await lastHeights(), [100, 100]);

  await api.enqueue('orders', 78);
  await ui.refresh();
  await ui.sees(/Enqueued 200/);
  assert.deepEqual(await lastHeights(), [50, 100]);
}
