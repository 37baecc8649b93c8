#include "doctor/parked.h"

#include "base/number.h"
#include "base/shell.h"
#include "model/dialect/text.h"
#include "model/metadata/envelope.h"
#include "model/metadata/told.h"

#include <string.h>
#include <strings.h>

static bool has_parking_name(struct span name) {
    static const char *const words[] = {"parking", "parked", "dlq",   "dead",
                                        "poison",  "error",  "failed"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        for (size_t at = 0, n = strlen(words[i]); at + n <= name.n; at++)
            if (strncasecmp((const char *)name.p + at, words[i], n) == 0)
                return true;
    return false;
}

static bool has_failed(const struct message_view *m) {
    struct envelope v;
    return m != NULL && (told_is_failure(m->headers) || text_contains(m->headers, "\"x-death\"") ||
                         (envelope_unpack(m->envelope, &v) == OK && v.death_count > 0));
}

void doctor_check_parked(const struct doctor_parked *p, doctor_found *found, void *ctx) {
    const bool is_declared = p->is_error_queue || p->has_role;
    if (!is_declared && !has_parking_name(p->queue) && !has_failed(p->oldest))
        return;
    struct buf fact = {.max = SIZE_MAX}, fix = {.max = SIZE_MAX};
    buf_printf(&fact, "%s not listed as dead letters: %s",
               p->is_error_queue ? "messages of this error queue are"
               : p->has_role ? "its role does not cover messages that clients publish, so they are"
                             : "this seems to be a parking lot, whose messages are",
               number_grouped(p->count).text);
    buf_add_str(&fix, is_declared ? "nixie queues "
                                  : "if consumers put failed messages here: nixie queues ");
    shell_put_argument(&fix, p->queue);
    buf_add_str(&fix, p->is_error_queue ? " --adopt" : " --set error_queue=true --adopt");
    const struct finding f = {.code = p->is_error_queue ? "D171" : "D170",
                              .severity = SEVERITY_INFO,
                              .is_advisory = true,
                              .queue = p->queue,
                              .fact = buf_span(&fact),
                              .fix = buf_span(&fix)};
    found(ctx, &f);
    buf_release(&fact);
    buf_release(&fix);
}
