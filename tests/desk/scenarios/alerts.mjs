// The alert form.
import assert from 'node:assert/strict';

export async function alertForm(ui, api, { receiver, setStatus, paths }) {
  const testOwnAlert = () => ui.page.locator('fieldset', { hasText: 'Alert 1' }).getByRole('button', { name: 'Send a test' }).click();
  await api.put('/queues/orders');
  await ui.open('queue/orders');
  await ui.sees(/Alerts The server's pager/);
  await ui.press('Alerts');
  await ui.sees(/default applies.*An objective is missed.*Microsoft Teams/, 'dialog');
  await ui.press('Send a test');
  await ui.sees(/accepted the test/, 'dialog');

  await ui.press('Add an alert');
  assert.equal(await ui.field('When').inputValue(), 'unhealthy');
  await ui.sees(/^The queue is unhealthy/, 'dialog select[id$=kind] option:first-child');
  assert.equal(await ui.field('Remind every').getAttribute('placeholder'), 'Never');
  await ui.field('When').selectOption('dead_letter');
  await ui.fill('For (seconds)', '600');
  await ui.fill('URL', `${receiver}/slack`);
  await setStatus(404);
  await testOwnAlert();
  await ui.sees(/test failed.*404/, 'dialog');
  await setStatus(200);
  await ui.confirm('Save');
  const [{ url: shown, ...saved }] = (await api.get('/queues/orders')).policy.alerts;
  assert.deepEqual(saved, { kind: 'dead_letter', format: 'slack', after_seconds: 600 });

  await ui.sees(/Alerts dead_letter/);
  await ui.press('Alerts');
  assert.equal(await ui.field('URL').inputValue(), shown);
  await testOwnAlert();
  await ui.sees(/accepted the test/, 'dialog');
  assert.deepEqual(await paths(), ['/hook/default', '/hook/slack', '/hook/slack']);
  await ui.press('Remove');
  await ui.field("Never use the server's default").check();
  await ui.confirm('Save');
  assert.deepEqual((await api.get('/queues/orders')).policy.alerts, []);
}

export async function inheritedAlerts(ui, api, { receiver, paths }) {
  await api.put('/queues/orders', { alerts: [{ kind: 'unhealthy', url: `${receiver}/own` }] });
  await ui.open('queue/orders');
  await ui.sees(/Alerts unhealthy; The server's pager \(objective\); The server's chat \(new_group, regressed_group\)/);
  await ui.press('Alerts');
  await ui.sees(/also has these alerts of the server.*An objective is missed.*\(pager\)/, 'dialog');
  await ui.page.locator('fieldset', { hasText: '(pager)' }).getByRole('button', { name: 'Send a test' }).click();
  await ui.sees(/accepted the test/, 'dialog');
  assert.deepEqual(await paths(), ['/hook/pager']);
}
