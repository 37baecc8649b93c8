/* The policy field `schedules` (docs/guides/schedules.md). Pure functions; any thread. */
#pragma once

#include "model/fields.h"
#include "model/message.h"
#include "model/schedule/cron.h"

#define SCHEDULES_MAX 250 /* of one queue */
#define SCHEDULE_HEADER "nixie-schedule"
#define SCHEDULE_DUE_HEADER "nixie-due"
#define SCHEDULE_HIDDEN "***" /* in place of a member's value (hiding.h) */

/* It borrows from the policy. Each text is followed by a NUL. */
struct schedule_definition {
    struct span name, expression, zone;
    struct cron cron;
    struct span payload, key;
    const struct json *headers; /* or NULL */
    uint8_t priority;
    int64_t ttl_ms; /* -1 = the queue's */
    bool is_paused, skips_if_unfinished;
};

/* Checks everything but the existence of the zones, which only the server knows. */
void schedules_check(const struct json *list, struct field_errors *errors);

/* -- For a list that has passed that check, or is NULL: */

struct schedule_definition schedule_read(const struct json *entry);
/* The entry of that name, or NULL. */
const struct json *schedules_find(const struct json *list, struct span name);

/* Appends the members of an entry to an open object. */
typedef void schedule_writer(void *ctx, size_t index, const struct json *entry, struct buf *out);
/* Returns a policy's extensions with rewritten entries, in the empty `out`. It keeps the order of all members, so that equal policies
 * have equal texts. */
struct span schedules_rewrite(const struct json *extensions, schedule_writer *write, void *ctx,
                              struct buf *out);

/* Changes with the due times, but not with their spelling. It is stored. */
uint64_t schedule_timing_hash(const struct schedule_definition *d);
/* The message of a run. Its headers are in the empty `storage`. */
struct message_new schedule_message(const struct schedule_definition *d, int64_t due_at,
                                    struct buf *storage);
