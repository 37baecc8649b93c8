// What the API gives (docs/http-api.md), as far as the desk reads it. Only for the type checker: nothing of this is sent.

export type Query = Record<string, string | number | boolean | null | undefined>;
export type Body = Record<string, unknown>;

export interface Queue {
  queue: string;
  policy: Policy;
  etag: string;
  counts: { pending: number; ready: number; held: number; processing: number; parked: number; dead: number; succeeded: number; discarded: number };
  dead_letters: number;
  oldest_death: string | null;
  soonest_expiry: string | null;
  deaths_by_hour: number[];
  no_worker_since?: string;
  deleted_at?: string;
  breaker: { state: string; since: string; until: string; cause: string; opened_total: number } | null;
  paused: { since: string; by: string; reason: string | null } | null;
  consumers: number;
}
export interface ParkedKey { key: string; since: string; by: string; reason: string | null; messages: number }
export interface Setting { name: string; value: unknown; origin: string; source: string | null; overrides: boolean }

export interface Policy {
  max_deliveries: number | null;
  max_retries: number;
  backoff: { kind: string; base_seconds?: number; factor?: number; cap_seconds?: number; jitter?: string; list_seconds?: number[] };
  lease_seconds: number;
  ttl_seconds: number | null;
  redrive_limit: number;
  retention: { succeeded_seconds: number; succeeded_max: number; dead_seconds: number | null };
  order: string;
  breaker: { share: number; open_seconds: number } | null;
  owner: string | null;
  rules: Rule[] | null;
  dead_target: { queue: string; reasons: string[] | null } | null;
  alerts: unknown[] | null;
  [other: string]: unknown;
}
export interface Rule { error?: string; error_regex?: string; message?: string; message_regex?: string; action: string; delay_seconds?: number; comment?: string }

export interface Group {
  key: string;
  queue: string;
  title: string;
  error_class: string | null;
  reason: string;
  count: number;
  open: number;
  total: number;
  last_hour: number;
  last_day: number;
  deaths_by_minute: number[];
  deaths_by_hour: number[];
  first_seen: string;
  last_seen: string;
  versions: { version: string; count: number; total: number }[];
  state: string;
  owner: string | null;
  note: string | null;
  regressed_at: string | null;
  quiet_seconds: number | null;
}

export interface Message {
  id: number;
  queue: string;
  payload: string | null;
  payload_base64?: string;
  payload_gone?: boolean;
  key?: string;
  status: string;
  retry_count: number;
  max_retries: number;
  retry_after: string | null;
  last_error: string | null;
  error_class?: string;
  detail?: string;
  headers?: Record<string, unknown>;
  created_at: string;
  available_at?: string;
  lease_expires_at?: string;
  worker?: string;
  reason?: string;
  died_at?: string;
  died_at_ms?: number;
  redrive_count?: number;
  parent_id?: number;
  source_queue?: string;
  edited_to?: number;
  origin_queue?: string;
  job?: number;
  death?: Death;
  discarded?: { reason: string; gone_at: string };
}
export interface Death {
  dead_seq: number;
  died_at: string;
  first_enqueued_at: string;
  expires_at: string | null;
  origin: { queue: string; id: number };
  group: string;
  worker?: string;
  worker_version?: string;
  trace_id?: string;
}
/** A message that died. */
export type Letter = Message & { died_at: string; death: Death };
export interface Page { letters: Letter[]; count: number; next: string | null; complete: boolean; unjudged?: number; total?: number; looked_at: number }

export interface Attempt {
  attempt: number;
  event: string;
  at: string;
  worker?: string;
  worker_version?: string;
  actor?: string;
  reason?: string;
  error_class?: string;
  error?: string;
  detail?: string;
  duration_ms?: number;
  next_at?: string;
}

export interface Job {
  id: number;
  kind: string;
  state: string;
  selecting: boolean;
  queue: string | null;
  to?: string | null;
  filter: string | null;
  actor: string;
  reason: string | null;
  why?: string;
  fence: number;
  ages_from_ms: number;
  unjudged: number;
  rate: number | null;
  sample: number;
  stop_if: number | null;
  selected: number;
  succeeded: number;
  died_again: number;
  open: number;
  discarded: number;
  skipped: number;
  skipped_by: Record<string, number>;
  remaining: number;
  new_since?: number;
  new_since_complete?: boolean;
  created_at: string;
  ended_at: string | null;
  stop_reason: string | null;
  warnings: { code: string; message: string }[];
}

export interface Finding { code: string; severity: string; queue: string | null; fact: string; fix: string }
export interface Entry { number: number; at: string; actor: string; action: string; queue: string | null; target: string | null; scope: string | null; count: number; reason: string | null; result: string | null }

/** What a screen is made of: nodes, texts, lists of them; what is false or null is left out. */
export type Part = Node | string | number | false | null | undefined | Part[];
export type Screen = (path: string[], query: Record<string, string>) => Promise<Part>;
export interface Column<Row> { title: string; cell: (row: Row) => Part; kind?: string; sort?: string }
