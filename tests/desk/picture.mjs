// Saves the page of a server's largest cause. For the README's picture, use the server of `examples/demo/run --pause`.
// usage: node tests/desk/picture.mjs SERVER_URL FILE [WIDTH HEIGHT]
import { Api, Console, launch } from './browser.mjs';

const [url, path, width = 1280, height = 922] = process.argv.slice(2);
const { groups } = await new Api(url).get('/groups?sort=count');
const browser = await launch();
const ui = await Console.start(browser, url);
await ui.page.setViewportSize({ width: Number(width), height: Number(height) });
await ui.open(`cause/${groups[0].key}`);
await ui.page.locator('.differences').first().waitFor();
await ui.page.screenshot({ path });
await browser.close();
