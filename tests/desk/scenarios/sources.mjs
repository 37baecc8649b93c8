// Scenarios with a Kafka broker.
import assert from 'node:assert/strict';

export async function addPauseRemove(ui, api, { broker, topic, produce }) {
  await ui.open('sources?do=add');
  await ui.fill('Name', 'orders');
  await ui.fill('Broker URL', broker);
  await ui.fill('Collect from', topic);
  await ui.submit('Test the connection');
  await ui.sees(/\(2 messages\).*does not remove/, 'dialog');
  assert.equal((await api.get('/sources')).count, 0);
  await ui.confirm('Add');
  await produce('third');
  await ui.sees(/Running.*Lag 0 Collected 3/);
  const open = await ui.text();
  await ui.page.reload();
  await ui.sees(/Collected/);
  assert.equal(await ui.text(), open);

  await ui.follow('Pause orders');
  await ui.confirm('Pause');
  await ui.open('');
  await ui.follow('Source orders');
  await ui.follow('Remove orders');
  await ui.confirm('Remove');
  await ui.sees(/^0 sources/);
}
