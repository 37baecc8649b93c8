// Scenarios with an external broker.
import assert from 'node:assert/strict';
import { PHONE, eventually } from '../browser.mjs';

export async function addPauseRemove(ui, api, { broker, topic, produce }) {
  await ui.open('sources?do=add');
  await ui.fill('Name', 'orders');
  await ui.fill('Broker URL', broker);
  await ui.fill('Collect from', topic);
  await ui.page.getByText('other options').click();
  await ui.fill('Options', '{"payload-format": "protobuf"}');
  await ui.submit('Test the connection');
  await ui.sees(/\(2 messages\).*does not remove/, 'dialog');
  assert.equal((await api.get('/sources')).count, 0);
  await ui.confirm('Add');
  await produce('third');
  await ui.sees(/Running.*Lag 0 Collected 3.*Totals restart from zero/);
  await eventually(async () => {
    const open = await ui.text();
    await ui.page.reload();
    await ui.loaded();
    assert.equal(await ui.text(), open);
  });

  await ui.follow('Pause orders');
  await ui.confirm('Pause');
  await ui.open('queue/orders');
  await ui.sees(/The consumers read from an external broker/);
  assert(await ui.button('Pause').isDisabled());
  await ui.open('letter/1');
  await ui.sees(/3 bytes, Protobuf.*"1": 150.*Raw payload/);
  await ui.open('letter/2');
  await ui.sees(/could not be decoded/);
  await ui.open('');
  await ui.follow('Source orders');
  await ui.follow('Remove orders');
  await ui.confirm('Remove');
  await ui.sees(/^0 sources/);
}

export async function pausedSqsSource(ui, api, { token, messageId }) {
  await eventually(async () => assert.equal((await api.get('/queues/orders')).dead_letters, 1));
  await api.post('/sources/orders/pause');
  await ui.open('');
  await ui.signIn(token);
  await ui.sees(/^2 problems need attention Source orders/);
  await ui.press('Sign out');
  await ui.signIn((await api.post('/tokens', { name: 'oncall', roles: ['operate'] })).token);
  await ui.sees(/^2 problems need attention.*Its source is paused/);

  await ui.search('#search', messageId);
  await ui.page.locator('[aria-label="Dead letters"] tbody a').first().click();
  await ui.sees(new RegExp(`Broker message ID ${messageId}`));
  await ui.press('Redrive');
  await ui.sees(/source orders is paused/, 'dialog');
  await ui.lacks(/despite the pause/, 'dialog');

  await api.post('/discards', { queue: 'orders', all: true, why: 'test' });
  await ui.open('');
  await ui.sees(/^1 problem needs attention.*Check source/);
}

export async function sendRefuseRecall(ui, api, { ids: [id], work, blind }) {
  await ui.open(`letter/${id}?do=edit`);
  await ui.sees(new RegExp(`Destination ${work}: 1 message`), 'dialog');

  await ui.open(`letter/${id}?do=redrive`);
  await ui.fill('Destination on the broker', 'missing');
  await ui.sees(/Destination missing.*Warning: .*missing/, 'dialog');
  await ui.confirm('Redrive 1');
  await ui.sees(/latest refusal.*1 refused/);
  await ui.open(`letter/${id}`);
  await ui.sees(/Dead.*Its redrive was refused.*Not sent/);

  await ui.open('letters?q=queue:orders&do=redrive');
  await ui.fill('Destination on the broker', blind);
  await ui.sees(/will stop after the sample/, 'dialog');
  await ui.confirm('Redrive 13');
  await ui.sees(/Stopped.*Check the consumer first/);
  await ui.press('Recall');
  await ui.confirm('Recall 10');
  await eventually(async () => assert.equal((await api.get('/queues/orders')).dead_letters, 13));

  await api.post('/sources/orders/pause');
  await api.post(`/queues/orders/messages/${id}/replay`);
  await ui.open('sources');
  await ui.follow('Withdraw orders');
  await ui.confirm('Withdraw');
  await ui.sees(/Not sent yet 0/);
}

export async function clusterNodes(ui, api) {
  await eventually(() => api.get('/readyz'));
  await ui.open('server');
  await ui.sees(/Server 1 node Nixie \d.*Disk.*Nodes.*first .*Leader/);
  const cluster = await api.get('/cluster');
  const nodes = cluster.nodes.map((node) => ({ ...node, full: true, behind_bytes: 123456789 }));
  await ui.page.route('**/cluster', (route) => route.fulfill({ json: { ...cluster, nodes } }));
  await ui.page.setViewportSize(PHONE);
  await ui.page.reload();
  await ui.sees(/Disk full/);
  const isCutOff = (elements) => elements.some((element) => element.scrollWidth > element.clientWidth);
  assert.equal(await ui.page.locator('.table, td').evaluateAll(isCutOff), false);
}
