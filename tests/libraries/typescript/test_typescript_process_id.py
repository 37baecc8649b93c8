"""All workers, threads and copies of the library in a process send one random ID, which no other process has."""
import re

PROGRAM = """
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';

const copy = createRequire(import.meta.url)('nixie');
assert.notEqual(copy.work, nixie.work);
const expression = "require('nixie').amqpProperties()['x-nixie-process']";
process.chdir(new URL('.', import.meta.url).pathname);
console.log('other', execFileSync(process.execPath, ['--input-type=commonjs', '-p', expression], { encoding: 'utf8' }).trim());
console.log('own', nixie.amqpProperties()['x-nixie-process']);
const thread = new Worker(`require('node:worker_threads').parentPort.postMessage(${expression})`, { eval: true });
console.log('own', ...(await once(thread, 'message')));

const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
for (const library of [nixie, copy]) {
  library.work('orders', () => {}, { server: `127.0.0.1:${server.address().port}` });
  const [request] = await once(server, 'request');
  console.log('own', request.headers['nixie-process']);
}
process.exit();
"""


def test_each_process_has_one_random_id(node):
    program = node(code=PROGRAM, NIXIE_WORKER="same")
    program.finish()
    own, [other] = ([line.split()[1] for line in program.lines(prefix)] for prefix in ("own ", "other "))
    assert own == [own[0]] * 4 and other != own[0]
    assert re.fullmatch("[0-9a-f]{32}", own[0])
