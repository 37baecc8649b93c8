/* The audit log records the outcome of a leadership transfer. */
#include "engine_rig.h"

#include "engine/leader_audit.h"

static void add_entry(void *ctx, const struct audit_entry *entry) {
    buf_printf(ctx, "%.*s %.*s; ", (int)entry->scope.n, (const char *)entry->scope.p,
               (int)entry->result.n, (const char *)entry->result.p);
}

static void check_transfer(const char *elected, const char *expected) {
    struct rig rig;
    rig_begin(&rig);
    const struct act act = {.actor = span_str("ann")};
    CHECK(engine_leader_elected(rig.engine, rig.now, span_str("a")) == OK);
    CHECK(engine_leader_changed(rig.engine, rig.now, span_str("b"), &act) == OK);
    rig_restart(&rig);
    CHECK(engine_leader_elected(rig.engine, rig.now, span_str(elected)) == OK);
    CHECK(engine_leader_elected(rig.engine, rig.now, span_str("a")) == OK);
    struct buf entries = {.max = SIZE_MAX};
    uint64_t next;
    engine_audit(rig.engine, &(struct audit_query){.limit = 10, .actor = act.actor}, add_entry,
                 &entries, &next);
    CHECK(span_equal_str(buf_span(&entries), expected));
    buf_release(&entries);
    rig_end(&rig);
}

static void the_next_leader_records_the_outcome_once(void) {
    check_transfer("b", "b requested; b completed; ");
    check_transfer("c", "b requested; c elected instead of the requested node; ");
}

int main(void) {
    RUN(the_next_leader_records_the_outcome_once);
    return check_done();
}
