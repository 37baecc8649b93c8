// A token for the source queue can open a letter in a dead-letter queue and park its key.
import { done, given, heading, url, visitor } from './browser.mjs';

const page = await visitor({ quiet: /40[13]/ });
await page.goto(`${url}/#/letter/${given.id}`);
await page.getByLabel('Your name').fill('operator');
await page.getByLabel('Token').fill(given.token);
await page.getByRole('button', { name: 'Sign in' }).click();
await heading(page, `Letter ${given.id} of`);
await page.getByRole('button', { name: 'Park its key …' }).click();
await page.locator('dialog').getByRole('button', { name: /^Park/ }).click();
await page.getByRole('button', { name: 'Unpark its key …' }).waitFor();
await done();
