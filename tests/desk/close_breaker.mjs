// An operator closes an open circuit breaker on the queue's page.
import { done, url, visitor } from './browser.mjs';

const page = await visitor(), action = page.getByRole('button', { name: 'Close the breaker …' });
await page.goto(`${url}/#/queue/orders`);
await action.click();
await page.getByRole('dialog').getByRole('button', { name: 'Close the breaker' }).click();
await action.waitFor({ state: 'detached' });
await done();
