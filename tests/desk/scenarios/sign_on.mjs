// Scenarios behind an authenticating proxy.
import assert from 'node:assert/strict';

export async function session(ui, api, { signInAs, otherSite }) {
  await api.put('/queues/orders');
  await api.put('/queues/shipping');
  await signInAs('zoë.wiśniewska-kowalczyk@engineering.example.com', 'payments', 'All Engineers');
  await ui.open('queue/orders');
  await ui.sees(/zoë.wiśniewska\S+ Sign out/, '#sidebar');
  await ui.press('Pause');
  await ui.lacks(/Your name/, 'dialog');
  await ui.confirm('Pause');
  await ui.sees(/Paused by zoë/);
  await ui.open('queue/shipping?do=pause');
  await ui.submit('Pause');
  await ui.sees(/no role for this request on shipping/, '[role=alert]');

  // She can monitor shipping, but not read it.
  await api.post('/queues/shipping/messages', { payload: 'parcel' });
  await api.post('/queues/shipping/messages', { payload: 'parcel' });
  const { message } = await api.post('/queues/shipping/claim', {});
  await api.post(`/queues/shipping/messages/${message.id}/fail`, { lease: message.lease, error: 'lost', permanent: true });
  await ui.open('search?q=parcel');
  await ui.sees(/No message matches.* in 1 queue\./);
  const { groups } = await api.get('/groups');
  await ui.open(`cause/${groups[0].key}`);
  await ui.sees(/1 dead letter in shipping.*requires the read role on this queue/);
  const job = await api.post('/redrives', { queue: 'shipping', filter: `id:${message.id}` });
  await ui.open(`redrive/${job.id}`);
  await ui.sees(/Filter Requires the read role/);

  // Another port is the same site, so the browser sends the proxy's cookie.
  const other = await ui.page.context().newPage();
  await other.goto(otherSite);
  const target = `${ui.url}/queues/orders/resume`;
  const [forged] = await Promise.all([
    other.waitForResponse(target),
    other.evaluate((url) => void fetch(url, { method: 'POST', mode: 'no-cors', credentials: 'include', body: '{}' }), target),
  ]);
  assert.equal(forged.status(), 403);
  await other.close();

  await ui.open('queues');
  await ui.page.context().clearCookies();
  await ui.refresh();
  await ui.sees(/single sign-on session has ended/);
  await signInAs('bob@example.com', 'payments');
  await ui.press('Sign in again');
  await ui.sees(/bob@example.com/, '#sidebar');

  await signInAs('eve@example.com', 'sales');
  await ui.follow('Sign out');
  await ui.press('Sign in with OpenID Connect');
  await ui.sees(/Access denied.*User eve@example.com has no access/);
}
