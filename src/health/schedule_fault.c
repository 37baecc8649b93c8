#include "health/schedule_fault.h"

#include "base/duration.h"
#include "base/hash.h"

#include <inttypes.h>

uint64_t schedule_name_hash(struct span name) {
    return hash64(name, 0) | 1;
}

static void describe_overdue(const struct schedule_fault *fault, struct buf *out) {
    buf_printf(out, "schedule \"%.*s\" has been due for ", (int)fault->name.n,
               (const char *)fault->name.p);
    text_add_duration(fault->overdue_ms / 1000 * 1000, out);
    buf_add_str(out, " without a successful run (objective: ");
    text_add_duration(fault->finish_ms, out);
    if (fault->message_id != 0)
        buf_printf(out, "), and message %" PRIu64 " is unfinished", fault->message_id);
    else
        buf_add_str(out, "), and the queue or the server has no room for the run");
}

void schedule_fault_describe(const struct schedule_fault *fault, struct buf *out) {
    const int name_bytes = (int)fault->name.n;
    const char *name = (const char *)fault->name.p;
    if (fault->kind == SCHEDULE_LACKS_ZONE)
        buf_printf(out,
                   "schedule \"%.*s\" cannot run, because this server lacks the time zone %.*s",
                   name_bytes, name, (int)fault->zone.n, (const char *)fault->zone.p);
    else if (fault->kind == SCHEDULE_OVERDUE)
        describe_overdue(fault, out);
    else
        buf_printf(out, "a run of schedule \"%.*s\" (message %" PRIu64 ") %s", name_bytes, name,
                   fault->message_id,
                   fault->kind == SCHEDULE_RUN_DIED ? "has died" : "keeps failing");
}
