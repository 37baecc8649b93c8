#include "health/schedule_fault.h"

#include <inttypes.h>

void schedule_fault_describe(const struct schedule_fault *fault, struct buf *out) {
    const int name_bytes = (int)fault->name.n;
    const char *name = (const char *)fault->name.p;
    if (fault->kind == SCHEDULE_LACKS_ZONE)
        buf_printf(out,
                   "schedule \"%.*s\" cannot run, because this server lacks the time zone %.*s",
                   name_bytes, name, (int)fault->zone.n, (const char *)fault->zone.p);
    else
        buf_printf(out, "a run of schedule \"%.*s\" (message %" PRIu64 ") %s", name_bytes, name,
                   fault->message_id,
                   fault->kind == SCHEDULE_RUN_DIED ? "has died" : "keeps failing");
}
