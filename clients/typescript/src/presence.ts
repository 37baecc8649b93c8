// The presence connection: an idle request that the kernel closes when this process dies. The server then ends the process's deliveries
// before their leases. A handler can block the event loop at any moment, so an open connection is closed only after its replacement has
// opened, or when the worker has ended. A buffering proxy never delivers the response, so an unanswered request is closed once its
// replacement has been sent.
import type { ClientRequest } from 'node:http';
import type { Connection } from './connection.js';

const RETRY_MS = 1_000;
const REFUSED_MS = 60_000;
const SILENCE_MS = 30_000; // the server sends a heartbeat every 10 seconds

export class Presence {
  readonly #connection: Connection;
  readonly #requests = new Set<ClientRequest>();
  #current: ClientRequest | undefined; // only this one sets the timer
  #answered: ClientRequest | undefined;
  #timer: NodeJS.Timeout | undefined;
  #hasEnded = false;
  #onTried: (() => void) | undefined;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Waits briefly for the connection, because the first message may crash the process. */
  async start(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#onTried = resolve;
      timer = setTimeout(resolve, RETRY_MS);
      this.#connect();
    });
    clearTimeout(timer);
  }

  end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    for (const request of this.#requests) request.destroy();
  }

  #connectIn(ms: number): void {
    clearTimeout(this.#timer);
    if (!this.#hasEnded) this.#timer = setTimeout(this.#connect, ms).unref();
  }

  readonly #connect = (): void => {
    this.#connectIn(SILENCE_MS);
    this.#closeReplaced(); // for a replacement that could never be sent
    try {
      this.#watch((this.#current = this.#connection.requestPresence()));
    } catch {
      this.#connectIn(RETRY_MS); // the token file is being replaced
    }
  };

  #closeReplaced(): void {
    for (const request of this.#requests) if (request !== this.#current && request !== this.#answered) request.destroy();
  }

  #watch(request: ClientRequest): void {
    let delayMs = RETRY_MS;
    this.#requests.add(request);
    request.on('error', () => undefined);
    request.on('finish', () => {
      this.#closeReplaced();
    });
    request.on('close', () => {
      this.#requests.delete(request);
      if (request === this.#current) this.#connectIn(delayMs);
      this.#onTried?.();
    });
    request.on('response', (response) => {
      const { statusCode = 0 } = response.on('error', () => undefined);
      if (statusCode !== 200) {
        if (statusCode < 500 && response.headers['content-type'] === 'application/problem+json') delayMs = REFUSED_MS; // not by a proxy
        request.destroy();
        return;
      }
      this.#current = this.#answered = request;
      this.#closeReplaced();
      this.#onTried?.();
      response.on('data', () => {
        if (request === this.#current) this.#connectIn(SILENCE_MS);
      });
    });
  }
}
