#include "doctor/parked.h"

#include "base/number.h"
#include "base/shell.h"
#include "model/metadata/parked.h"

void doctor_check_parked(const struct doctor_parked *p, doctor_found *found, void *ctx) {
    const bool is_declared = p->is_error_queue || p->has_role;
    const struct message_view *m = p->oldest != NULL ? p->oldest : &(struct message_view){0};
    if (!is_declared && !seems_parking_lot(p->queue, m->headers, m->envelope))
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
