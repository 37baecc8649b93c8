// Properties that every screen must have.
import assert from 'node:assert/strict';
import axe from 'axe-core';
import { Console, DESKTOP, PHONE, eventually } from '../browser.mjs';
import { createExample } from '../example.mjs';
import { signIn } from '../settings_dialog.mjs';

export async function accessibleOnDesktopAndPhone(ui, api, { token }) {
  const paths = await createExample(api);
  await signIn(ui, token);
  await ui.open('help');
  await ui.page.evaluate(axe.source);
  for (const [viewport, colorScheme, runOnly] of [
    [DESKTOP, 'light'],
    [PHONE, 'dark', ['color-contrast']],
  ]) {
    await ui.page.setViewportSize(viewport);
    await ui.page.emulateMedia({ colorScheme });
    for (const path of paths) {
      await ui.open(path);
      if (path.includes('do=')) await ui.page.locator('dialog').waitFor();
      await ui.lacks(/could not be loaded|undefined|NaN|\[object/);
      const problems = await ui.page.evaluate(async (runOnly) => {
        const { violations } = await globalThis.axe.run(
          { exclude: 'tbody tr:nth-child(n+4)' },
          { runOnly, preload: false, resultTypes: ['violations'] },
        );
        const tooWide = [...document.querySelectorAll('html, .dialog-body')].filter((element) => element.scrollWidth > element.clientWidth);
        return [...violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), ...tooWide.map(({ tagName }) => `${tagName} is too wide`)];
      }, runOnly);
      assert.deepEqual({ path, problems }, { path, problems: [] });
    }
  }
}

export async function openScreensMatchAFreshLoad(ui, api, { token }) {
  const { ids, cause } = await api.deadLetters('orders', 3);
  await api.deadLetters('mails', 2);
  const job = await api.post('/redrives', { queue: 'mails', all: true });
  const changes = {
    '': () => api.deadLetters('billing', 500),
    causes: () => api.patch(`/groups/${cause}`, { state: 'acknowledged' }),
    [`cause/${cause}`]: () => api.deadLetters('orders', 2, { key: 'acme' }),
    'letters?q=queue:orders': () => api.post(`/queues/orders/messages/${ids[0]}/discard`, { why: 'test' }),
    [`letter/${ids[1]}`]: () => api.post(`/queues/orders/messages/${ids[1]}/replay`),
    redrives: () => api.work('mails', 1),
    [`redrive/${job.id}`]: () => api.fail('mails', 1),
    queues: () => api.call('DELETE', '/queues/billing?discard=true'),
    'queue/orders': () => api.post('/queues/orders/pause'),
    'search?q=parcel': () => api.enqueue('orders', 1, { payload: 'parcel' }),
    topics: () => api.put('/topics/events'),
    'topic/events': () => api.put('/topics/events/subscriptions/orders'),
    workers: () => api.deadLetters('reports'),
    activity: () => api.post('/queues/orders/resume'),
    doctor: () => api.put('/queues/reports', { max_retries: 1 }),
    server: () => api.enqueue('reports', 1000),
    tokens: () => api.post('/tokens', { name: 'support', roles: ['read'] }),
    'queue/mails': () => api.call('DELETE', '/queues/mails?discard=true'),
  };
  // Leaves out what changes by itself: times, the charts' time axes and the free disk space.
  const snapshot = ({ page }) =>
    page.evaluate(() => {
      const main = document.querySelector('main').cloneNode(true);
      for (const element of main.querySelectorAll('time, .chart, .usage + .meter')) element.remove();
      const elements = [...main.querySelectorAll('*')].map((e) =>
        [e.tagName, ...['class', 'href', 'disabled'].map((name) => e.getAttribute(name))].join(' ').trim(),
      );
      return [document.title, main.textContent.replace(/ of [\d.,]+ .iB/g, ''), ...elements].join('\n');
    });
  const fresh = new Console(await ui.page.context().newPage(), ui.url);
  await ui.page.clock.install();
  await signIn(ui, token);
  for (const [path, change] of Object.entries(changes)) {
    await ui.open(path);
    const before = await snapshot(ui);
    await change();
    await eventually(async () => {
      await ui.page.clock.fastForward(path === 'doctor' ? 30_000 : 5000);
      await fresh.page.goto(`${ui.url}/#/${path}`);
      await fresh.page.reload();
      await fresh.loaded();
      const expected = await snapshot(fresh);
      assert.notEqual(expected, before);
      assert.equal(await snapshot(ui), expected);
    });
  }
}

export async function frameAppearsBeforeTheData(ui) {
  await ui.page.route('**/session', () => {});
  await ui.page.goto(ui.url);
  await ui.page.getByRole('status', { name: 'Loading' }).waitFor();
  await ui.page.setViewportSize(PHONE);
  await ui.press('Menu');
  await ui.page.getByLabel('Theme').selectOption('dark');
  await ui.page.locator('html[data-theme=dark]').waitFor();
  await ui.follow('Dead letters');
  await ui.page.locator('nav').waitFor({ state: 'hidden' });
}
