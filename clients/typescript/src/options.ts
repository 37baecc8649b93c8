export interface ConnectionOptions {
  /** One address, or those of a cluster's nodes as a list or separated by commas. Default: `NIXIE_SERVER`, or `127.0.0.1:8072`. */
  server?: string | readonly string[] | undefined;
  /** Default: `NIXIE_TOKEN`. */
  token?: string | undefined;
  /** A file with the token. It is read again when the server rejects the token. Default: `NIXIE_TOKEN_FILE`. */
  tokenFile?: string | undefined;
  /** A PEM file with the certificates to trust instead of the system's. Default: `NIXIE_CACERT`. */
  cacert?: string | undefined;
  /** The time for a node to respond before the next one is tried. Default: 15. */
  timeoutSeconds?: number | undefined;
  /** How long a failed request is repeated. A worker keeps retrying until its shutdown begins. Default: 30. */
  retrySeconds?: number | undefined;
}

export interface ProcessOptions extends ConnectionOptions {
  /** The worker's name in the attempt history. Default: `NIXIE_WORKER`, or the host name and process ID. */
  name?: string | undefined;
  /** The version of the worker's code. Default: `NIXIE_WORKER_VERSION`. */
  version?: string | undefined;
  /** Receives warnings, such as for an unreachable server. Default: `console.warn`. */
  warn?: ((message: string) => void) | undefined;
}
