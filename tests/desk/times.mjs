// For bench/desk.py. Prints, for each screen, the median milliseconds until it shows content or progress, and the page's CPU time for that.
import { Console, launch } from './browser.mjs';

const [url, options] = process.argv.slice(2);
const { addresses, search } = JSON.parse(options);
const browser = await launch();
const ui = await Console.start(browser, url);
const tools = await ui.page.context().newCDPSession(ui.page);
await tools.send('Performance.enable', { timeDomain: 'threadTicks' });
const cpuMs = async () => (await tools.send('Performance.getMetrics')).metrics.find(({ name }) => name === 'TaskDuration').value * 1000;
const median = (values) => values.sort((a, b) => a - b)[values.length >> 1];

/** Runs in the page: navigates, and resolves to the milliseconds until `selector` is painted. */
const timeUntil = ([address, selector]) =>
  new Promise((resolve, reject) => {
    const start = performance.now();
    new MutationObserver((_, observer) => {
      const error = document.querySelector('[role=alert]');
      if (error) reject(new Error(error.textContent));
      if (!document.querySelector(selector)) return;
      observer.disconnect();
      requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - start)));
    }).observe(document.body, { childList: true, subtree: true });
    location.hash = address;
  });

await ui.open('help');
console.log('started');
const screens = [];
for (const address of addresses) {
  const [elapsed, cpu] = [[], []];
  for (let i = 0; i < 7; i++) {
    const before = await cpuMs();
    elapsed.push(await ui.page.evaluate(timeUntil, [address, address.includes('do=') ? 'dialog, .scan' : '.screen h1, .scan']));
    cpu.push((await cpuMs()) - before);
    await ui.open('help');
  }
  screens.push([median(elapsed), median(cpu)]);
}
console.log(JSON.stringify(screens));
console.log(await ui.page.evaluate(timeUntil, [search, '.empty']));
await browser.close();
