// The types that were rewritten for OpenAPI Generator, as release 0.5 had them. This file compiles only if they are unchanged.
import type { components, operations } from "./nixie.js";

type Schemas = components["schemas"];
type Same<A, B> = [A, B] extends [B, A] ? true : false;

export const unchanged: true[] = [
  true as Same<Schemas["Null"], null>,
  true as Same<Schemas["NewMessage"]["payload"], string | undefined>,
  true as Same<Schemas["NewMessage"]["header_list"], Schemas["TypedValue"][] | undefined>,
  true as Same<Schemas["Message"]["id"], number>,
  true as Same<Schemas["Message"]["status"], Schemas["Status"] | "sending" | "sent" | "not_returned">,
  true as Same<Schemas["Message"]["retry_after"], string | null>,
  true as Same<Schemas["Job"]["ended_at"], string | null>,
  true as Same<Schemas["ClientXDeath"], "opaque" | "read">,
  true as Same<operations["enqueue"]["responses"][200]["content"]["application/json"], Schemas["Message"]>,
  true as Same<operations["redrive"]["responses"][200]["content"]["application/json"], Schemas["JobPlan"]>,
];
