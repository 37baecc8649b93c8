// Runs scenarios for conftest.py in one browser, each in a new context. Both directions carry one JSON object per line.
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { Api, Console, launch } from './browser.mjs';

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const receive = async () => JSON.parse((await lines.next()).value ?? 'null');
const send = (message) => console.log(JSON.stringify(message));

/** Calls a Python function that the test passed to the scenario. */
const callback =
  (name) =>
  async (...args) => {
    send({ call: name, args });
    const { result, failed } = await receive();
    assert(!failed);
    return result;
  };

const browser = await launch();
for (let request; (request = await receive());) {
  const { file, name, url, serverUrl, token, values, functions } = request;
  const ui = await Console.start(browser, url);
  const result = {};
  try {
    const scenarios = await import(`./scenarios/${file}.mjs`);
    await scenarios[name](ui, new Api(serverUrl, token), {
      token,
      ...values,
      ...Object.fromEntries(functions.map((name) => [name, callback(name)])),
    });
    assert.deepEqual(ui.errors, []);
  } catch (error) {
    const text = await ui.page.innerText('main', { timeout: 5000 }).catch(() => '');
    result.error = [error.stack, ...ui.errors, ui.page.url(), text.replace(/\s+/g, ' ').slice(0, 2000)].join('\n');
  }
  await ui.page.context().close();
  send(result);
}
await browser.close();
