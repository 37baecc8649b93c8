// Name resolution. `dns.lookup` runs in libuv's thread pool, which the application can occupy with file, compression or crypto calls.
// If a lookup is slow, a new connection therefore uses the previous addresses of its host.
import dns, { type LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';
import { urlToHttpOptions } from 'node:url';

const SLOW_MS = 100;
const HINTS = process.platform === 'win32' ? 0 : dns.ADDRCONFIG; // as in `net.connect`

const previous = new Map<string, LookupAddress[]>();
const pending = new Map<string, Promise<LookupAddress[]>>();

function addressesOf(host: string): Promise<LookupAddress[]> {
  let addresses = pending.get(host);
  if (addresses) return addresses;
  addresses = new Promise((resolve, reject) => {
    const known = previous.get(host);
    const timer = known && setTimeout(resolve, SLOW_MS, known);
    dns.lookup(host, { all: true, hints: HINTS }, (error, found) => {
      clearTimeout(timer);
      queueMicrotask(() => pending.delete(host)); // an application's DNS cache may call back at once
      if (error) {
        reject(error);
      } else {
        previous.set(host, found);
        resolve(found);
      }
    });
  });
  pending.set(host, addresses);
  return addresses;
}

export function prefetchAddresses(url: URL): void {
  addressesOf(urlToHttpOptions(url).hostname ?? url.hostname).catch(() => undefined);
}

export const lookup: LookupFunction = (host, { all }, callback) => {
  addressesOf(host).then(
    (addresses) => {
      const [first] = addresses;
      if (all || !first) callback(null, addresses);
      else callback(null, first.address, first.family);
    },
    (error: unknown) => {
      callback(error as Error, []);
    },
  );
};
