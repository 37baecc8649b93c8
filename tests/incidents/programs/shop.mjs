// The application of the Node.js consumers. The ledger decides the outcome of each attempt.
import { get } from 'node:http';
import { text } from 'node:stream/consumers';

class CurrencyError extends Error {}
class ShippingError extends Error {}
class TimeoutError extends Error {}

function convert(order) {
  throw new CurrencyError(`unsupported currency ${order.currency}`);
}

function ship(order) {
  throw new ShippingError(`unsupported shipping ${order.shipping}`);
}

export async function handle(order) {
  const pid = `${process.env.CONTAINER ?? ''}${process.pid}`;
  const url = `${process.env.LEDGER_URL}/attempt?id=${order.id}&version=${process.env.NIXIE_WORKER_VERSION}&pid=${pid}`;
  const outcome = await text(await new Promise((resolve, reject) => get(url, resolve).on('error', reject)));
  if (outcome === 'crash') {
    process.kill(process.pid, 'SIGKILL');
    process.exit(137); // process 1 cannot signal itself
  }
  if (outcome === 'timeout') throw new TimeoutError('the payment service did not respond');
  if (outcome === 'currency') convert(order);
  if (outcome === 'shipping') ship(order);
}
