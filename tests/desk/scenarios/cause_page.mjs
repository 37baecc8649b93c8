// The page of a cause, and what other screens say about it. The files in ../traces are the output of real programs.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { DESKTOP, PHONE } from '../browser.mjs';

const trace = (name) => readFileSync(new URL(`../traces/${name}.txt`, import.meta.url), 'utf8');
const order = (country) => ({ payload: JSON.stringify({ price: 19.9, country }) });

export async function rootCauseThenDifferencesThenTrace(ui, api) {
  const { cause } = await api.deadLetters('orders', 20, order('BR'), { error_class: 'Wrapper', detail: trace('spring') });
  await ui.open(`cause/${cause}`);
  await ui.sees(/Culprit \S*rateOf \(OrderListener.java\).*orders holds no succeeded messages to compare with/);
  await api.enqueue('orders', 100, (i) => order(i < 3 ? 'BR' : 'DE'));
  await api.work('orders', 100);
  await ui.refresh();
  await ui.sees(/^payload.country is "BR" 100% of these letters 3% of succeeded messages$/, '.differences');
  for (const viewport of [PHONE, DESKTOP]) {
    await ui.page.setViewportSize(viewport);
    const cards = await ui.page
      .locator('.card')
      .evaluateAll((all) => all.map((card) => ({ title: card.querySelector('h2').textContent, ...card.getBoundingClientRect().toJSON() })));
    assert.deepEqual(
      cards
        .sort((a, b) => a.y - b.y)
        .map(({ title }) => title)
        .slice(0, 5),
      ['Dead letters per minute', 'Root cause', 'Differences', 'Stack trace', 'Common values'],
    );
    assert(cards.slice(2).every(({ width }) => width === cards.at(-1).width));
  }
  await ui.follow('payload.country is "BR"');
  await ui.sees(/^20 matching dead letters/);
}

export async function severalLinesAreListed(ui, api) {
  const failure = (line) => ({ detail: `TypeError: null\n    at render (/app/bill.js:${line}:9)` });
  await api.deadLetters('orders', 2, {}, failure(17));
  const { cause } = await api.deadLetters('orders', 1, {}, failure(58));
  await ui.open(`cause/${cause}`);
  await ui.sees(/Lines render \(bill.js\), line 58: 1 of 3 examined render \(bill.js\), line 17: 2 of 3 examined/);
}

export async function furtherDifferencesAreFolded(ui, api) {
  const message = (value) => ({ payload: JSON.stringify({ a: value, b: value, c: value, d: value }) });
  const { cause } = await api.deadLetters('orders', 20, message('x'), { error_class: 'ValueError' });
  await api.enqueue('orders', 50, message('y'));
  await api.work('orders', 50);
  await ui.open(`cause/${cause}`);
  await ui.sees(/payload.c is "x".*1 more difference/);
  await ui.lacks(/payload.d is/);
  await ui.page.getByText('1 more difference').click();
  await ui.sees(/payload.d is "x"/);
}

export async function libraryFramesAreFolded(ui, api) {
  for (const [language, root, application, library] of [
    ['python', /^JSONDecodeError: Expecting/, /in fetch_rate return requests/, /models.py|decoder.py|_base.py|raw_decode/],
    ['spring', /^NullPointerException: Cannot/, /TaxTable.rateOf/, /at (org.springframework|java.base)|CGLIB/],
    ['node', /^TypeError: Cannot read/, /at formatZip/, /p-limit|node:events/],
    ['go', /^panic: runtime error/, /UnmarshalJSON.* \/app\/main.go:4/, /debug.Stack|panic.go|decodeState/],
  ]) {
    const { cause } = await api.deadLetters(language, 1, {}, { detail: trace(language) });
    await ui.open(`cause/${cause}`);
    await ui.sees(root, 'h1');
    await ui.sees(application, '.stack b');
    await ui.lacks(library, '.stack');
    await ui.page.locator('.stack .fold').first().click();
    await ui.sees(library, '.stack');
    await ui.press('Raw');
    assert.equal(await ui.page.locator('.stack').textContent(), trace(language));
  }
}

export async function theRootCauseIsThatOfTheTitle(ui, api) {
  const raised = (name, error) => `Traceback (most recent call last):\n  File "/app/a.py", line 7, in ${name}\n    work()\n${error}\n`;
  const root = raised('pay', 'ValueError: bad');
  const group = raised('run', 'ExceptionGroup: all (1 sub-exception)');
  for (const [queue, detail] of Object.entries({
    handled: `${raised('get', 'KeyError: 1')}\nDuring handling of the above exception, another exception occurred:\n\n${root}`,
    group: `${group.replace(/^(?=.)/gm, '  | ')}  +-+---- 1 ----\n${root.replace(/^(?=.)/gm, '    | ')}`,
    logged: JSON.stringify({ exc_info: root }),
  })) {
    const { cause } = await api.deadLetters(queue, 1, {}, { detail });
    await ui.open(`cause/${cause}`);
    await ui.sees(/^ValueError: bad New$/, 'h1');
    await ui.lacks(/ValueError/, '.root-cause');
    await ui.sees(/Culprit pay \(a.py\), line 7/);
  }
}

export async function causesWithOneTitleDiffer(ui, api) {
  for (const error_class of ['First', 'Second']) await api.deadLetters('orders', 1, {}, { error_class, detail: trace('spring') });
  for (const screen of ['causes', '']) {
    await ui.open(screen);
    for (const name of ['First', 'Second']) await ui.sees(new RegExp(`\\[reported as ${name}\\][^[]*rateOf \\(OrderListener.java\\)`));
  }
}

export async function aRunningRedriveIsShown(ui, api) {
  const { cause } = await api.deadLetters('orders', 5);
  const other = await api.deadLetters('orders', 1, {}, { error_class: 'BadData' });
  await api.post('/redrives', { queue: 'orders', filter: 'error:Timeout', rate: 0.001 });
  await ui.open(`cause/${cause}`);
  await ui.sees(/Redrive 1 is running: .*remaining/);
  await ui.open(`cause/${other.cause}`);
  await ui.lacks(/Redrive 1 is running/);
  await ui.open('');
  await ui.sees(/^2 problems need attention.*Running redrives Redrive 1 of orders/);
}

export async function theSampleDialogWarnsOnlyIfMessagesWait(ui, api) {
  const { cause } = await api.deadLetters('orders', 20);
  await api.post('/queues/orders/pause');
  await ui.open(`cause/${cause}?do=sample`);
  await ui.sees(/despite the pause/, 'dialog');
  await ui.lacks(/Warning: orders is paused/, 'dialog');
  await ui.field('despite the pause').uncheck();
  await ui.sees(/Warning: orders is paused/, 'dialog');
}

export async function temporaryQueuesAreHidden(ui, api) {
  for (const queue of ['orders', 'celeryev.4711', 'celery@host.celery.pidbox']) {
    await api.put(`/queues/${encodeURIComponent(queue)}`, { owner: 'team' });
    await api.post(`/queues/${encodeURIComponent(queue)}/claim`, { worker: 'worker-1' });
  }
  for (const screen of ['queues', 'workers', 'activity']) {
    await ui.open(screen);
    await ui.sees(/orders.*Show 2 more rows for temporary and internal queues/);
    await ui.lacks(/celery/);
    await ui.follow('Show 2 more rows');
    await ui.sees(/celeryev/);
  }
}

export async function aQueueShowsItsLengthLimit(ui, api) {
  await api.put('/api/queues/%2F/orders', { durable: true, arguments: { 'x-max-length': 5000, 'x-overflow': 'reject-publish' } });
  await ui.open('queue/orders');
  await ui.sees(/Length limit 5,000 messages; then new ones are rejected/);
}

export async function titlesKeepWhatTellsThemApart(ui, api) {
  const classes = ['com.fasterxml.jackson.databind.exc.MismatchedInputException', 'com.shop.billing.Failure', 'com.shop.shipping.Failure'];
  for (const error_class of classes) await api.deadLetters('orders', 1, {}, { error_class, error: 'no order' });
  await ui.page.setViewportSize(PHONE);
  await ui.open('causes?sort=title');
  await ui.sees(/^MismatchedInputException: no order com.shop.billing.Failure: no order com.shop.shipping.Failure: no order$/, 'tbody a');
  await api.deadLetters('go', 1, {}, { error_class: '*errors.errorString', error: 'no stock' });
  await ui.open('letters');
  await ui.sees(/MismatchedInputException no order/);
  await ui.lacks(/fasterxml|errorString/);
}

export async function aClassWithoutItsPackageGetsAHint(ui, api) {
  await api.deadLetters('orders', 2, {}, { error_class: 'java.lang.NullPointerException' });
  for (const screen of ['letters', 'causes', 'search']) {
    await ui.open(`${screen}?q=queue:orders error:NullPointerException`);
    await ui.sees(/Did you mean error:java.lang.NullPointerException\?/);
    await ui.follow('error:java.lang.NullPointerException');
    await ui.sees(/NullPointerException.*/, 'tbody');
    await ui.lacks(/Did you mean/);
  }
}
