// Number fields keep what is typed, and refuse to save anything but a plain number.
import assert from 'node:assert/strict';
import { openDialog, save, shows, signIn } from '../settings_dialog.mjs';

const SHARE = /^Write a share from [\d.]+ to 1, such as 0\.05 for 5%\.$/;
const SECONDS = /^Write a whole number of seconds.*, such as 3600 for an hour, without a unit\.$/;
const WHOLE = /^Write a whole number.*, without a unit\.$/;
const DECIMAL = /^Write a number.*, such as 2\.5, without a unit\.$/;

/** Replaces the field's text key by key. */
async function type(ui, label, text) {
  await ui.field(label).selectText();
  await ui.field(label).pressSequentially(text);
}

/** Returns a list that collects the page's changes and dry runs. */
function watchRequests(ui) {
  const requests = [];
  ui.page.on('request', (request) => {
    const [url, body] = [request.url(), request.postData()];
    if (request.method() !== 'GET') requests.push({ isDryRun: /dry_run/.test(url + body), body });
  });
  return requests;
}

/** Types each text and tries to save it, and then restores the field. */
async function refuses(ui, cases) {
  const requests = watchRequests(ui);
  for (const [label, text, message] of cases) {
    const field = ui.field(label);
    const before = await field.inputValue();
    await type(ui, label, text);
    assert.equal(await field.inputValue(), text);
    await ui.sees(message, 'dialog [role=alert]');
    await ui.page.locator('#yes').click();
    assert(await field.evaluate((input) => input === document.activeElement), `${label} has the focus`);
    await ui.key('Enter');
    await ui.lacks(/NaN/, 'dialog');
    await field.fill(before);
    await ui.lacks(/./, 'dialog [role=alert]');
  }
  for (const { isDryRun, body } of requests) assert(isDryRun && !body.includes('null'), body);
}

export async function inTheSettings(ui, api, { token }) {
  await api.put('/queues/orders', { lease_seconds: 45, retention: { dead_seconds: 86400 } });
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await ui.fill('Owner', 'billing');
  await refuses(ui, [
    ['Retention', '30d', SECONDS],
    ['Retention', 'off', SECONDS],
    ['Retention', ' ', SECONDS],
    ['Lease', '1.000', SECONDS],
    ['Lease', '-5', SECONDS],
    ['Max messages', '1e3', WHOLE],
    ['Max messages', '0x10', WHOLE],
    ['Max bytes', '9007199254740993', WHOLE],
    ['Outage share', '1%', SHARE],
    ['Outage share', '5', SHARE],
    ['Deliveries per second', '0,5', DECIMAL],
    ['Deliveries per second', '1.2.3', DECIMAL],
  ]);
  await type(ui, 'Retention', '2592000');
  await type(ui, 'Deliveries per second', '0.5');
  assert.deepEqual(await save(ui), { owner: 'billing', retention: { dead_seconds: 2592000 }, max_rate: 0.5 });
}

export async function theDraftKeepsNoPartOfARefusedText(ui, api, { token }) {
  await api.put('/queues/orders', { retention: { dead_seconds: 86400 } });
  await signIn(ui, token);
  await openDialog(ui, 'orders');
  await type(ui, 'Retention', '30d');
  await shows(ui, { Retention: ['30d', 'Write a whole number of seconds, such as 3600 for an hour, without a unit.'] });
  assert.deepEqual(JSON.parse(await ui.field('Policy').inputValue()).retention.dead_seconds, 86400);

  await ui.page.getByText('settings as JSON').click();
  await ui.fill('Policy', '{"lease_seconds": "5m"}');
  await type(ui, 'Lease', 'x');
  assert.deepEqual(JSON.parse(await ui.field('Policy').inputValue()), { lease_seconds: '5m' });
}

export async function inObjectivesAndAlerts(ui, api, { token }) {
  await api.put('/queues/orders', { alerts: [{ kind: 'oldest_age', url: 'https://pager.invalid/', share: 0.5 }] });
  await signIn(ui, token);
  await openDialog(ui, 'orders', 'alerts');
  await refuses(ui, [
    ['Time to finish', '2h', SECONDS],
    ['No success', '0', SECONDS],
    ['Dead share', '1%', SHARE],
    ['Dead per hour', '0,5', DECIMAL],
    ['Share of the retention', '80%', SHARE],
    ['At most every', '90m', SECONDS],
  ]);
  await type(ui, 'Dead share', '0.01');
  assert.deepEqual(await save(ui), { objectives: { dead_share: 0.01 } });
}

export async function inARedrive(ui, api, { token }) {
  await api.put('/queues/orders', { protect: false });
  const { cause } = await api.deadLetters('orders', 12);
  await signIn(ui, token);
  await ui.open(`cause/${cause}?do=sample`);
  await refuses(ui, [
    ['Messages per second', '5/min', DECIMAL],
    ['Messages per second', '0', DECIMAL],
    ['Sample size', '5%', WHOLE],
    ['Sample size', '13', /^Write a whole number from 1 to 12, without a unit\.$/],
  ]);
  await type(ui, 'Sample size', '3');
  await ui.confirm('Send 3 of 12');
  assert.equal((await api.get('/redrives')).redrives[0].sample, 3);
}

export async function inTheOtherDialogs(ui, api, { token }) {
  await api.put('/queues/orders');
  await signIn(ui, token);
  await openDialog(ui, 'orders', 'send');
  await refuses(ui, [['Delay', '5m', SECONDS]]);

  await ui.open('tokens');
  await ui.press('Create token');
  await ui.fill('Name', 'worker');
  await refuses(ui, [['Lifetime', '1y', /^Write a whole number of days from 1, without a unit\.$/]]);

  await ui.open('sources');
  await ui.press('Add source');
  await ui.fill('Name', 'legacy');
  await ui.fill('Broker URL', 'kafka://broker.invalid');
  await refuses(ui, [['Collect at most', '10k', WHOLE]]);
}
