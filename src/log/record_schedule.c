#include "log/record_codec.h"

static void code_cursor(struct codec *c, struct schedule_cursor *cursor) {
    CODE(c, cursor->position, 8);
    CODE(c, cursor->missed, 8);
    CODE_BYTE(c, cursor->span_count, CURSOR_SPANS_MAX);
    for (size_t i = 0; i < cursor->span_count; i++) {
        CODE(c, cursor->spans[i].first, 8);
        CODE(c, cursor->spans[i].last, 8);
        CODE(c, cursor->spans[i].missed, 8);
    }
}

static void code_runs(struct codec *c, struct schedule_runs *runs) {
    CODE_BYTE(c, runs->count, SCHEDULE_RUNS_MAX);
    for (size_t i = 0; i < runs->count; i++) {
        CODE(c, runs->items[i].id, 8);
        CODE(c, runs->items[i].due_at, 8);
        CODE(c, runs->items[i].failed_at, 8);
        CODE_BYTE(c, runs->items[i].state, RUN_DISCARDED);
    }
}

void schedule_fields(struct codec *c, struct any_record *r) {
    struct record_schedule *s = &r->schedule;
    CODE(c, s->queue, 8);
    code_text(c, &s->name, 1);
    CODE_FLAGS(c, &s->is_removed);
    CODE(c, s->timing_hash, 8);
    CODE(c, s->skipped, 8);
    code_cursor(c, &s->cursor);
    code_runs(c, &s->runs);
    code_require(c, s->queue > 0 && s->name.n > 0 && s->name.n <= SCHEDULE_NAME_MAX);
}
