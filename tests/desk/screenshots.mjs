// Fills an empty server with example data and saves every screen at both widths and in both themes.
// usage: nixie serve --test-clock --token TOKEN, and then node tests/desk/screenshots.mjs SERVER_URL TOKEN FOLDER
import { Api, Console, DESKTOP, PHONE, launch } from './browser.mjs';
import { PAYMENT_TIMEOUT, createExample } from './example.mjs';
import { signIn } from './settings_dialog.mjs';

const [url, token, folder] = process.argv.slice(2);
const api = new Api(url, token);
for (let minute = 0; minute < 60; minute++) {
  api.headers['X-Now'] = `2026-06-01 02:${String(minute).padStart(2, '0')}:00`;
  const arrivals = Math.round(300 + 60 * Math.sin(minute / 3));
  const failures = Math.max(0, minute - 35) * 7;
  await api.enqueue('orders', arrivals);
  if (failures) await api.fail('orders', failures, PAYMENT_TIMEOUT);
  await api.work('orders', arrivals - failures + (minute < 20 ? 0 : minute < 40 ? -50 : 50));
}
const paths = await createExample(api);
const browser = await launch();
const ui = await Console.start(browser, url);
await signIn(ui, token);
for (const [index, path] of paths.entries()) {
  await ui.open(path);
  const isDialog = path.includes('do=');
  if (isDialog) await ui.page.locator('dialog').waitFor();
  for (const viewport of [DESKTOP, PHONE]) {
    await ui.page.setViewportSize(viewport);
    for (const colorScheme of ['light', 'dark']) {
      await ui.page.emulateMedia({ colorScheme });
      await ui.page.screenshot({
        path: `${folder}/${viewport.width}-${colorScheme}-${String(index).padStart(2, '0')}.png`,
        fullPage: !isDialog,
      });
    }
  }
}
await browser.close();
