/* Who paused a schedule: its policy, a command, or both (src/engine/admin/schedules/README.md#pauses). Pure functions; any thread.
 *
 * In the stored policy, every paused schedule has `paused: true`. The JSON object `origins` is stored beside it. For each such schedule,
 * it has the value of `paused` that the policy declares, and whether a command has paused it. A pause without an origin was stored by
 * release 0.8 or 0.9, and counts as both. `origins` may be NULL. */
#pragma once

#include "base/json.h"

/* Both buffers begin empty. */
struct stored_pauses {
    struct buf extensions; /* of the policy */
    struct buf origins;    /* stays empty if there are none */
};

/* True if the stored entry would stay paused without a `paused` in its policy. */
bool schedule_is_paused_by_command(const struct json *entry, const struct json *origins);

/* Returns the stored extensions without the pauses by command, in the empty `storage`. */
struct span pauses_as_declared(const struct json *extensions, const struct json *origins,
                               struct buf *storage);

/* The stored form of the newly declared extensions. A pause by command stays, unless `paused` changes to false. */
void pauses_follow_policy(const struct json *declared, const struct json *stored_list,
                          const struct json *origins, struct stored_pauses *out);
/* The stored form after a command. Resuming also removes a declared pause. */
void pauses_follow_command(const struct json *extensions, const struct json *origins,
                           struct span name, bool is_paused, struct stored_pauses *out);
