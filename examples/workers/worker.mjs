#!/usr/bin/env node
// usage: worker.mjs URL QUEUE. Copy it into a project that has the library installed (docs/workers/typescript.md).
import { work } from 'nixie';

function handle(message) {
  const letter = message.json();
  if (!letter.to) throw new TypeError('letter has no "to"');
  console.log(`to ${letter.to}: ${letter.text}`);
}

const [server, queue] = process.argv.slice(2);
await work(queue, handle, { server, concurrency: 10, permanent: [SyntaxError] });
