// The queue's page describes the settings in effect, and its dialog does not overwrite a concurrent change.
import { done, url, visitor } from './browser.mjs';

const page = await visitor({ quiet: /412/ });
await page.goto(`${url}/#/queue/orders`);
await page.getByText('It is tried 2 times').waitFor();
await page.getByText('max_ready_messages = 9: pattern policy limits').waitFor();
await page.getByRole('button', { name: 'Settings …' }).click();
await page.locator('#policy').fill('{"owner": "ann"}');
await page.request.patch(`${url}/queues/orders`, { data: { owner: 'bob' } });
await page.locator('dialog [name=reason]').fill('handover');
await page.getByRole('button', { name: 'Change the settings' }).click();
await page.getByText('read it again').waitFor();
await done();
