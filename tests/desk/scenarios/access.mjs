// Scenarios on a server that requires a token.
import assert from 'node:assert/strict';

export async function signInAndOut(ui, api, { token }) {
  await api.put('/queues/orders');
  await ui.open('queue/orders');
  await ui.lacks(/Sign out/, 'body');
  await ui.signIn('wrong');
  await ui.sees(/not valid/, '[role=alert]');
  await ui.signIn(`${token} `, 'dyżur łódź');
  await ui.press('Pause');
  await ui.confirm('Pause');
  await ui.sees(/Paused by dyżur łódź/);
  const readable = await ui.page.evaluate(() => JSON.stringify([document.cookie, localStorage, sessionStorage, location.href]));
  assert(!readable.includes(token) && !readable.includes('nixie-'));

  await ui.open('tokens?do=create');
  await ui.fill('Name', 'support');
  await ui.field(/^read/).check();
  await ui.submit('Create');
  const secret = await ui.page.locator('dialog pre').innerText();
  const status = async () => (await fetch(`${api.url}/dead`, { headers: { Authorization: `Bearer ${secret}` } })).status;
  assert.equal(await status(), 200);
  await ui.press('Close');
  await ui.follow('Revoke support');
  await ui.confirm('Revoke');
  assert.equal(await status(), 401);
  await ui.press('Sign out');
  await ui.sees(/^Sign in/);
}

export async function rolesAndMasking(ui, api) {
  await api.put('/queues/orders', { mask: ['payload.card'] });
  const { id, cause } = await api.deadLetters('orders', 2, { payload: '{"card":"visa-4111"}' });
  const signInAs = async (role) => ui.signIn((await api.post('/tokens', { name: role, roles: [role], queues: ['orders'] })).token);
  await ui.open(`letter/${id}?do=discard`);
  await signInAs('read');
  await ui.sees(/Discard: Requires the operate role.*"card": "\[masked\]"/);
  assert(await ui.button('Discard').isDisabled());
  assert.equal(await ui.page.locator('dialog').count(), 0);
  await ui.open('tokens');
  await ui.sees(/^Access denied/);
  await ui.open(`cause/${cause}`);
  await ui.lacks(/visa/);

  await api.call('DELETE', '/tokens/read');
  await signInAs('monitor');
  await ui.sees(/2 dead letters.*Viewing messages requires the read role/);
  await ui.open('queue/orders');
  await ui.sees(/Settings, Delete: Requires the admin role/);
  await ui.open('');
  await ui.sees(/1 problem needs attention/);
}

export async function applicationTokens(ui, api) {
  await api.put('/queues/orders');
  await api.deadLetters('orders', 1);
  for (const [role, verb] of Object.entries({ produce: 'send', consume: 'process' })) {
    await ui.open('');
    await ui.signIn((await api.post('/tokens', { name: role, roles: [role], queues: ['orders'] })).token);
    await ui.sees(new RegExp(`^This token is for applications.*It can ${verb} messages.*--role read`));
    await ui.follow('queues');
    await ui.follow('orders');
    await ui.sees(/Requires the admin role/);
    await ui.open('topics');
    await ui.sees(/^Topics/);
    await ui.press('Sign out');
  }
}

export async function movedLetterWithAccessToItsSourceOnly(ui, api) {
  await api.put('/queues/dlq');
  await api.put('/queues/orders', { order: 'block', dead_target: { queue: 'dlq' } });
  const { id } = await api.deadLetters('orders', 1, { key: 'acme' });
  await ui.open(`letter/${id}`);
  await ui.signIn((await api.post('/tokens', { name: 'team', roles: ['operate'], queues: ['orders'] })).token);
  await ui.press('Park key');
  await ui.confirm('Park');
  await ui.sees(/Unpark key/);
  assert.equal((await api.get('/queues/orders/parked')).keys[0].key, 'acme');
}
