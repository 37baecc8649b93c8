// A server with a token asks for it once; the page can't read what it gets instead.
import { check, done, given, heading, url, visitor } from './browser.mjs';

const page = await visitor({ quiet: /401/ });
await page.goto(`${url}/#/queue/orders`);
await heading(page, 'This server asks for a token');
await page.getByLabel('Your name').fill('dyżur łódź');
await page.getByLabel('Token').fill('wrong');
await page.getByRole('button', { name: 'Sign in' }).click();
await page.getByRole('alert').filter({ hasText: 'not valid for this server' }).waitFor();
await page.getByLabel('Token').fill(given.token);
await page.getByRole('button', { name: 'Sign in' }).click();
await heading(page, 'orders');
const kept = await page.evaluate(() => JSON.stringify([document.cookie, { ...localStorage }, { ...sessionStorage }, location.href]));
check(!kept.includes(given.token) && !kept.includes('nixie-'), `the page can read it: ${kept}`);

await page.getByRole('button', { name: 'Pause …' }).click();
await page.getByRole('button', { name: 'Pause', exact: true }).click();
await page.getByText('Paused by dyżur łódź').waitFor();
await page.reload();
await heading(page, 'orders');
await page.getByRole('button', { name: 'Sign out' }).click();
await heading(page, 'This server asks for a token');
await done();
