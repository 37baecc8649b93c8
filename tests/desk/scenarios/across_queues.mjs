// A redrive of causes in several queues.
import assert from 'node:assert/strict';

export async function redriveListedCauses(ui, api) {
  await api.deadLetters('mails', 2);
  await api.deadLetters('orders', 12);
  await api.deadLetters('orders', 1, undefined, { error_class: 'TimeoutError', error: 'pool exhausted' });
  await api.deadLetters('orders', 1, undefined, { error_class: 'KeyError' });
  await ui.open('causes?q=error:Timeout*');
  await ui.press('Redrive 3 listed causes');
  await ui.sees(/mails 2 messages.*orders 13 messages.*up to 100 in total/, 'dialog');

  // Later failures stay out of the plan.
  await api.deadLetters('orders');
  await api.deadLetters('refunds');
  await ui.refresh();
  await ui.sees(/Redrive 4 listed causes/);

  // The reply for the first queue is lost. The second job still starts, and a retry repeats neither.
  await ui.page.route('**/redrives', (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await ui.submit('Redrive 15 in 2 queues');
  await ui.sees(/Started 1 of 2 jobs\. mails: The server is not responding/, 'dialog');
  await ui.confirm('Redrive 15 in 2 queues');
  const { redrives } = await api.get('/redrives');
  assert.deepEqual(
    redrives.map(({ queue, selected }) => `${queue} ${selected}`),
    ['orders 13', 'mails 2'],
  );

  await ui.open(`redrive/${redrives[0].id}`);
  assert.equal(await ui.page.locator('main dd a[href*="cause/"]').count(), 2);
}
