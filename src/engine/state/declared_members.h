/* Stores which members of a queue's policy were declared (model/policy/defaults.h). Most follow from the record: a value that differs from
 * the built-in one is declared, and a queue with a protocol's settings or a push endpoint declares all. Otherwise, a member of the record's
 * `alert_state` lists them. Pure functions. */
#pragma once

#include "log/record.h"

#define DECLARED_MEMBERS_MEMBER "declared"

/* The record's own policy, with a complete `declared`. */
struct policy declared_policy_get(const struct record_queue *r);
/* Stores r->policy.declared. Call it once the record's extras and texts are set. The empty `storage` may then hold r->alert_state. */
void declared_members_set(struct record_queue *r, struct buf *storage);
