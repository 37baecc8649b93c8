// Resolving a cause.
import assert from 'node:assert/strict';

export async function resolveCause(ui, api) {
  await api.deadLetters('orders', 1);
  const [{ key }] = (await api.get('/groups')).groups;
  await ui.open(`cause/${key}`);
  await ui.press('Resolve');
  await ui.confirm('Mark as resolved');
  await ui.sees(/Resolved/);
  const { state, count } = await api.get(`/groups/${key}`);
  assert.deepEqual([state, count], ['resolved', 1]);
}
