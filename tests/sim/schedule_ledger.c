#include "sim/schedule_ledger.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "engine/messages.h"
#include "engine/queues.h"
#include "engine/store/context.h"
#include "model/xsd.h"

#include <stdio.h>
#include <stdlib.h>

enum err schedule_ledger_declare(struct engine *e, int64_t now, int minutes) {
    char text[100];
    snprintf(text, sizeof text, "{\"schedules\":[{\"name\":\"s\",\"cron\":\"*/%d * * * *\"}]}",
             minutes);
    const struct policy policy = policy_default();
    const struct policy_texts texts = {.extensions = span_str(text)};
    bool is_new;
    return engine_queue_put(e, now, span_str(SCHEDULED_QUEUE), &policy, &texts, &(struct act){0},
                            &is_new);
}

static int64_t due_time_of(struct engine *e, uint64_t id) {
    struct message_view m;
    if (engine_message(e, span_str(SCHEDULED_QUEUE), id, &m) != OK)
        abort();
    struct json *headers = json_parse_stored(m.headers);
    int64_t due;
    if (!xsd_time_parse(member_text(headers, "nixie-due"), &due))
        abort();
    json_free(headers);
    return due;
}

struct tally {
    uint64_t until_latest;
    bool has_latest, has_duplicate;
};

static struct tally tally_runs(struct engine *e, const struct queue *q, int64_t latest) {
    struct tally tally = {0};
    int64_t *seen = mem_alloc((q->count[STATE_PENDING] + 1) * sizeof *seen);
    size_t count = 0;
    for (uint32_t i = 1; i <= e->st.slot_count; i++) {
        const struct slot *s = slot_at(&e->st, i);
        if (s->id == 0 || s->queue != q->place)
            continue;
        const int64_t due = due_time_of(e, s->id);
        for (size_t k = 0; k < count; k++)
            tally.has_duplicate |= seen[k] == due;
        seen[count++] = due;
        tally.has_latest |= due == latest;
        tally.until_latest += due <= latest;
    }
    free(seen);
    return tally;
}

const char *schedule_ledger_check(struct engine *e, int64_t now, int minutes) {
    const struct queue *q = queue_by_name(&e->st, span_str(SCHEDULED_QUEUE));
    if (q == NULL || q->schedules == NULL)
        return NULL;
    const int64_t period = minutes * INT64_C(60000), latest = now / period * period;
    const struct tally tally = tally_runs(e, q, latest);
    if (tally.has_duplicate)
        return "R1: a due time has two messages";
    const struct schedule_cursor *cursor = &q->schedules->image.cursor;
    const int64_t start = cursor->spans[0].first;
    const bool is_behind = q->schedules_due_at <= now || q->schedules->refusal != OK;
    /* The documented limit: a clock that goes back cannot reopen the times between joined spans. */
    const bool may_be_joined = cursor->span_count == CURSOR_SPANS_MAX;
    if (is_behind || latest <= start || (may_be_joined && cursor->position > now))
        return NULL;
    if (!tally.has_latest)
        return "R2: the latest due time has no message";
    if (!may_be_joined &&
        tally.until_latest + cursor->missed != (uint64_t)(latest / period - start / period))
        return "R3: the runs and the missed times do not add up";
    return NULL;
}
