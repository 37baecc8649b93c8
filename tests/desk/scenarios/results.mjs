// A job's result on the page of its message.
import assert from 'node:assert/strict';

const CARD = '.card:has(h2:text-is("Result"))';

async function succeed(api, report) {
  await api.enqueue('reports');
  const [{ id }] = await api.work('reports', 1, { action: 'succeed', ...report });
  return id;
}

export async function aResultIsShownAsItWasReported(ui, api, { token }) {
  await ui.open('');
  await ui.signIn(token);
  await ui.sees(/Sign out/, 'body');
  for (const [report, shown] of [
    [{ result: '{"id":9007199254740993,"total":1.10}' }, /"id": 9007199254740993 "total": 1\.10/],
    [{ result: '<a href="/17.pdf">report</a>' }, /^Result Copy <a href="\/17\.pdf">report<\/a>$/],
    [{ result: '' }, /reported an empty result/],
    [{ result_omitted: 'too_large' }, /result was too large/],
    [{}, /^$/],
  ]) {
    await ui.open(`letter/${await succeed(api, report)}`);
    await ui.sees(/Succeeded/, '.lead');
    await ui.sees(shown, CARD);
  }
}

export async function aMaskHidesIt(ui, api) {
  const id = await succeed(api, { result: 'salary 4711' });
  const { token } = await api.post('/tokens', { name: 'support', roles: ['read'] });
  await ui.open(`letter/${id}`);
  await ui.signIn(token);
  await ui.sees(/salary 4711/, CARD);
  await api.patch('/queues/reports', { mask: ['result'] });
  await ui.refresh();
  await ui.sees(/hidden by the queue's mask/, CARD);
  assert.doesNotMatch(await ui.page.content(), /salary/);
}
