// Chromium, and the object that a scenario uses to drive the console and the server's API.
import assert from 'node:assert/strict';
import { chromium } from 'playwright-core';

const TIMEOUT_MS = Number(process.env.DESK_TIMEOUT_MS ?? 90_000);
export const PHONE = { width: 375, height: 667 };
export const DESKTOP = { width: 1280, height: 900 };

export const launch = () =>
  chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: [
      '--no-sandbox',
      '--disable-gpu',
      '--disable-dev-shm-usage',
      '--disable-background-networking',
      '--disable-component-update',
      '--no-first-run',
      '--no-proxy-server',
      '--host-resolver-rules=MAP nixie.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ],
  });

/** Repeats an assertion until it passes. */
export async function eventually(check) {
  for (const deadline = Date.now() + TIMEOUT_MS; ;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

export class Api {
  constructor(url, token) {
    this.url = url;
    this.headers = { Connection: 'close', ...(token && { Authorization: `Bearer ${token}` }) };
  }

  async text(method, path, body) {
    const response = await fetch(this.url + path, {
      method,
      headers: this.headers,
      body: typeof body === 'object' ? JSON.stringify(body) : body,
    });
    const text = await response.text();
    assert(response.ok, `${method} ${path}: ${text}`);
    return text;
  }

  call = async (...request) => JSON.parse((await this.text(...request)) || 'null');
  get = (path) => this.call('GET', path);
  post = (path, body = {}) => this.call('POST', path, body);
  put = (path, body = {}) => this.call('PUT', path, body);
  patch = (path, body) => this.call('PATCH', path, body);

  /** `message` is an object, or a function of the index. */
  enqueue(queue, count = 1, message = {}) {
    const batch = Array.from({ length: count }, (_, i) => ({
      ...(!message.payload_base64 && { payload: '{"order":1}' }),
      ...(message.call ? message(i) : message),
    }));
    return this.post(`/queues/${encodeURIComponent(queue)}/messages`, batch);
  }

  /** Waits for `count` messages, settles them and returns them. */
  async work(queue, count, outcome = { action: 'succeed' }) {
    const path = `/queues/${encodeURIComponent(queue)}`;
    const done = [];
    await eventually(async () => {
      const { messages } = await this.post(`${path}/claim`, { count: count - done.length, worker: 'worker-1', worker_version: '1.4.2' });
      await this.post(`${path}/settle`, { items: messages.map(({ id }) => ({ id, ...outcome })) });
      assert.equal(done.push(...messages), count);
    });
    return done;
  }

  fail = (queue, count, failure) =>
    this.work(queue, count, { action: 'fail', permanent: true, error_class: 'Timeout', error: 'no answer within 5000 ms', ...failure });

  /** Creates dead letters and returns their IDs and the key of their cause. */
  async deadLetters(queue, count = 1, message, failure) {
    const { ids } = await this.enqueue(queue, count, message);
    await this.fail(queue, count, failure);
    return { ids, id: ids[0], cause: (await this.get(`/messages/${ids[0]}`)).death.group };
  }
}

export class Console {
  /** Script errors and violations of the Content Security Policy. */
  errors = [];

  static async start(browser, url, timezoneId = 'UTC') {
    const context = await browser.newContext({ viewport: DESKTOP, locale: 'en-GB', timezoneId });
    context.setDefaultTimeout(TIMEOUT_MS);
    return new Console(await context.newPage(), url);
  }

  constructor(page, url) {
    this.page = page;
    this.url = url;
    page.on('pageerror', (error) => this.errors.push(error.stack));
    page.on(
      'console',
      (message) => message.type() === 'error' && !message.text().startsWith('Failed to load resource') && this.errors.push(message.text()),
    );
  }

  /** Navigates, and waits until the new screen has replaced the previous one. */
  async open(path) {
    await this.page.goto(`${this.url}/#/${path}`);
    await this.page.evaluate(() => new Promise((resolve) => setTimeout(() => requestAnimationFrame(resolve))));
    await this.loaded();
  }

  loaded = () => this.page.locator('main:not(:has([aria-busy=true])) h1').waitFor();

  text = async (selector = 'main') => (await this.page.locator(selector).allInnerTexts()).join(' ').replace(/\s+/g, ' ');
  sees = (pattern, selector) => eventually(async () => assert.match(await this.text(selector), pattern));
  lacks = (pattern, selector) => eventually(async () => assert.doesNotMatch(await this.text(selector), pattern));
  button = (name) => this.page.getByRole('button', { name, exact: true });
  press = (name) => this.button(name).click();
  follow = (name) => this.page.getByRole('link', { name }).first().click();
  field = (label) => this.page.locator('main').getByLabel(label).and(this.page.locator('input, textarea, select')).first();
  fill = (label, text) => this.field(label).fill(text);
  key = (key) => this.page.keyboard.press(key);
  /** Refreshes without waiting for the timer. */
  refresh = () => this.page.evaluate(() => dispatchEvent(new Event('refresh')));
  submit = (name) => this.page.locator('#yes').and(this.button(name)).click();

  async confirm(name) {
    await this.submit(name);
    await this.page.locator('dialog').waitFor({ state: 'detached' });
  }

  async search(selector, text) {
    await this.page.locator(selector).fill(text);
    await this.key('Enter');
  }

  async download(control) {
    const [file] = await Promise.all([this.page.waitForEvent('download'), control.click()]);
    return file.path();
  }

  async signIn(token, name = 'operator') {
    await this.fill('Token', token);
    if (token.startsWith('nixie_')) await this.lacks(/Your name/);
    else await this.fill('Your name', name);
    await this.press('Sign in');
  }
}
