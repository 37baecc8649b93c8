// The overview's list of problems, on a server with a test clock and the defaults of `nixie init`.
import assert from 'node:assert/strict';
import { DESKTOP, PHONE } from '../browser.mjs';

const at = (minutes) => new Date(Date.UTC(2026, 5, 1, 10, minutes)).toISOString().slice(0, 19).replace('T', ' ');
const OUTAGE = { permanent: false, error_class: 'ConnectionError', error: 'the database refused the connection' };
const BUG = { error_class: 'KeyError', error: 'currency' };

/** A database outage in three queues, no workers for two, and a bug in one. The workers are missed first, but have not paged yet. */
async function createThreeProblems(api, setClock) {
  const needDatabase = ['orders', 'billing', 'mails'];
  await setClock(at(0));
  for (const queue of ['reports', 'exports']) await api.enqueue(queue, 40);
  for (const queue of needDatabase) await api.put(`/queues/${queue}`, { objectives: { finish_seconds: 600 } });
  for (let minute = 5; minute <= 20; minute++) {
    await setClock(at(minute));
    for (const queue of needDatabase) {
      await api.enqueue(queue, 10);
      const { messages } = await api.post(`/queues/${queue}/claim`, { count: 200, worker: 'host:1' });
      await api.post(`/queues/${queue}/settle`, { items: messages.map(({ id }) => ({ id, action: 'fail', ...OUTAGE })) });
    }
    await api.enqueue('payments', 20);
    await api.fail('payments', 5, BUG);
    await api.work('payments', 15);
  }
  await setClock(at(21));
}

export async function eachProblemIsOneRow(ui, api, { setClock }) {
  await createThreeProblems(api, setClock);
  await ui.open('');
  await ui.sees(/^3 problems need attention/);
  const rows = (await ui.page.locator('.items > li').allInnerTexts()).map((text) => text.replace(/\s+/g, ' '));
  const outage = rows.find((text) => text.startsWith('ConnectionError'));
  for (const queue of ['orders', 'billing', 'mails']) assert.match(outage, new RegExp(`${queue}: \\d+ retrying messages.* Late since`));
  assert.match(
    rows.find((text) => text.startsWith('KeyError')),
    /payments: 80 dead letters.* Dying since .* Next: .*nixie .* Incident$/,
  );
  assert.match(rows[2], /^No workers (reports|exports): .* (reports|exports): .* Next: Start a worker. Stalled$/);
  for (const viewport of [{ ...DESKTOP, width: 1440 }, PHONE]) {
    await ui.page.setViewportSize(viewport);
    assert(await ui.page.evaluate(() => document.documentElement.scrollWidth <= window.innerWidth));
  }
}

export async function aPhoneFoldsEmptyAndDelete(ui, api, { setClock }) {
  const areVisible = () => Promise.all(['pause', 'empty', 'delete'].map((name) => ui.page.locator(`#act-${name}`).isVisible()));
  await setClock(at(0));
  await api.put('/queues/orders');
  await ui.open('queue/orders');
  await ui.sees(/^orders Healthy$/, 'h1');
  assert.deepEqual(await areVisible(), [true, true, true]);
  await ui.page.setViewportSize(PHONE);
  assert.deepEqual(await areVisible(), [true, false, false]);
  await ui.press('More actions');
  await ui.sees(/Fewer actions/);
  assert.deepEqual(await areVisible(), [true, true, true]);
}

export async function theFormChangesOnlyTheEditedObjectives(ui, api, { setClock }) {
  await setClock(at(0));
  await api.put('/queues/orders', { objectives: { success_seconds: 600 } });
  await ui.open('queue/orders');
  await ui.press('Alerts');
  assert.equal(await ui.field('Time to finish').getAttribute('placeholder'), '3600');
  await ui.field('Turn off: Dead share').check();
  await ui.confirm('Save');
  await ui.lacks(/Save/);
  const { policy, objectives } = await api.get('/queues/orders');
  assert.deepEqual(
    [policy.objectives, objectives.inherited],
    [{ success_seconds: 600, dead_share: 'off' }, ['finish_seconds', 'triage_seconds']],
  );
}
