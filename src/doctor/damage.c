#include "doctor/damage.h"

#include <inttypes.h>
#include <stdio.h>

void doctor_check_damage(uint64_t messages, uint64_t records, doctor_found *found, void *ctx) {
    if (messages == 0 && records == 0)
        return;
    char fact[160];
    snprintf(fact, sizeof fact,
             "data on the disk is damaged; messages set aside: %" PRIu64
             ", damaged places in the log: %" PRIu64,
             messages, records);
    const char *fix = messages > 0 ? "check the disk; then repair or discard the dead letters with "
                                     "error:DamagedData (docs/operations/damaged-data.md)"
                                   : "check the disk (docs/operations/damaged-data.md)";
    found(ctx, &(struct finding){.code = "D113",
                                 .severity = messages > 0 ? SEVERITY_CRITICAL : SEVERITY_WARN,
                                 .fact = span_str(fact),
                                 .fix = span_str(fix)});
}
