// Filters that need several requests: search, cancellation, export, and the number on each confirmation button.
import { check, done, given, heading, url, visitor } from './browser.mjs';

const page = await visitor(), button = (name) => page.getByRole('button', { name, exact: true });

await page.goto(`${url}/#/letters?q=payload.customer:first`);
await heading(page, '1 letter matches');
check(await page.locator('tbody tr').count() === 1, 'the oldest letter is not listed');

await page.goto(`${url}/#/letters?q=error:Timeout`);
await heading(page, '6,066 letters match');
check(await page.locator('#act-redrive').getAttribute('aria-disabled') === 'true', 'a redrive over two queues is offered');

await page.route('**/scans/*', async (route) => {
  await button('Cancel').click();
  await route.continue();
}, { times: 1 });
await page.goto(`${url}/#/letters?q=payload.customer:other`);
await heading(page, 'Cancelled');

await page.goto(`${url}/#/letters?q=payload.customer:acme`);
const [download] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
await download.saveAs(given.file);
await button('Discard 63 …').click();
await page.locator('dialog [value=test]').check();
await button('Discard 63').click();
await page.locator('[data-id=discarded]').filter({ hasText: /^63$/ }).waitFor();

await page.goto(`${url}/#/redrive/${given.job}`);
await page.getByRole('link', { name: 'Redrive the 4' }).click();
await button('Redrive 4').waitFor();

await page.goto(`${url}/#/activity?queue=audited`);
const [audit] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
await audit.saveAs(given.audit);
await done();
