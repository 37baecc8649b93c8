#include "engine/admin/checkpoint/message_row.h"

/* COLUMN_FLAGS. A column that is relative to another needs a flag to tell that it is set. */
enum {
    HAS_EXTRA = 1 << 0,
    HAS_LETTER = 1 << 1,
    HAS_STORY = 1 << 2,
    HAS_ERROR = 1 << 3,
    HAS_FIRST_FAILED_AT = 1 << 4,
    HAS_NEXT_AT = 1 << 5,
    HAS_EXPIRES_AT = 1 << 6,
    HAS_IDEMPOTENCY_UNTIL = 1 << 7,
    IS_ORDERED = 1 << 8,
    IS_RETRY = 1 << 9,
    IS_ALONE = 1 << 10,
    IN_COMPANY = 1 << 11,
    IS_EXCUSED = 1 << 12,
    IS_DEFERRED = 1 << 13,
    IS_UNROUTABLE = 1 << 14,
    IS_OUTBOUND = 1 << 15,
    HAS_OWN_MAX_RETRIES = 1 << 16,
};

/* The upper bits of COLUMN_UNTRIED hold the time from a message's due time to its last change. */
enum { DUE_AGE_SHIFT = 16 };

static void put_flag(uint64_t *c, unsigned flag, bool is_set) {
    c[COLUMN_FLAGS] |= is_set ? flag : 0;
}

static bool has_flag(const uint64_t *c, unsigned flag) {
    return (c[COLUMN_FLAGS] & flag) != 0;
}

static void put_time(uint64_t *c, enum message_column column, unsigned flag, int64_t at) {
    put_flag(c, flag, at != 0);
    c[column] = at ? (uint64_t)at - c[COLUMN_UPDATED_AT] : 0;
}

static int64_t get_time(const uint64_t *c, enum message_column column, unsigned flag) {
    return has_flag(c, flag) ? (int64_t)(c[column] + c[COLUMN_UPDATED_AT]) : 0;
}

static void put_letter(uint64_t *c, const struct letter_image *l, const struct key_hold *hold) {
    put_flag(c, HAS_LETTER, true);
    put_flag(c, IS_OUTBOUND, l->is_outbound);
    c[COLUMN_DIED_AT] = (uint64_t)l->died_at - c[COLUMN_UPDATED_AT];
    c[COLUMN_DEAD_SEQ] = l->dead_seq - c[COLUMN_ID];
    c[COLUMN_EDITED_TO] = l->edited_to;
    c[COLUMN_GROUP] = l->group;
    c[COLUMN_JOB] = l->job;
    c[COLUMN_JOB_PART] = l->job_part | (uint64_t)l->fan_out << 32;
    c[COLUMN_DELIVERIES_BEFORE] = l->deliveries_before;
    c[COLUMN_REDRIVE_COUNT] = l->redrive_count;
    c[COLUMN_VERSION] = l->version;
    if (hold) {
        c[COLUMN_HOLD_QUEUE] = hold->queue;
        c[COLUMN_HOLD_KEY] = hold->key;
        c[COLUMN_HOLD_RANK] = hold->rank;
    }
}

static struct letter_image get_letter(const uint64_t *c) {
    return (struct letter_image){
        .died_at = get_time(c, COLUMN_DIED_AT, HAS_LETTER),
        .dead_seq = c[COLUMN_DEAD_SEQ] + c[COLUMN_ID],
        .edited_to = c[COLUMN_EDITED_TO],
        .group = (uint32_t)c[COLUMN_GROUP],
        .job = (uint32_t)c[COLUMN_JOB],
        .job_part = (enum job_part)(uint32_t)c[COLUMN_JOB_PART],
        .fan_out = (uint32_t)(c[COLUMN_JOB_PART] >> 32),
        .deliveries_before = (uint32_t)c[COLUMN_DELIVERIES_BEFORE],
        .redrive_count = (uint16_t)c[COLUMN_REDRIVE_COUNT],
        .version = (uint8_t)c[COLUMN_VERSION],
        .is_outbound = has_flag(c, IS_OUTBOUND),
    };
}

static void put_image(uint64_t *c, const struct message_image *m) {
    c[COLUMN_STATE] = m->state;
    c[COLUMN_REASON] = m->reason;
    c[COLUMN_RETRY_COUNT] = m->retry_count;
    c[COLUMN_MAX_RETRIES] = m->max_retries;
    c[COLUMN_PRIORITY] = m->priority;
    c[COLUMN_DELIVERIES] = m->deliveries;
    c[COLUMN_UNTRIED] = m->untried;
    c[COLUMN_UPDATED_AT] = (uint64_t)m->updated_at;
    put_time(c, COLUMN_NEXT_AT, HAS_NEXT_AT, m->next_at);
    put_time(c, COLUMN_EXPIRES_AT, HAS_EXPIRES_AT, m->expires_at);
    put_time(c, COLUMN_FIRST_FAILED_AT, HAS_FIRST_FAILED_AT, m->first_failed_at);
    put_flag(c, IS_RETRY, m->is_retry);
    put_flag(c, HAS_OWN_MAX_RETRIES, m->has_own_max_retries);
    put_flag(c, IS_ALONE, m->is_alone);
    put_flag(c, IN_COMPANY, m->in_company);
    put_flag(c, IS_EXCUSED, m->is_excused);
    put_flag(c, IS_DEFERRED, m->is_deferred);
    put_flag(c, IS_UNROUTABLE, m->is_unroutable);
    put_flag(c, IS_ORDERED, m->is_ordered);
    c[COLUMN_KEY] = m->order_key;
    c[COLUMN_RANK] = m->is_ordered ? m->order_rank - c[COLUMN_ID] : 0;
    c[COLUMN_ARRIVAL] = m->arrival;
    c[COLUMN_CROWD] = m->crowd;
}

static struct message_image get_image(const uint64_t *c) {
    return (struct message_image){
        .state = (enum state)c[COLUMN_STATE],
        .reason = (enum reason)c[COLUMN_REASON],
        .retry_count = (uint8_t)c[COLUMN_RETRY_COUNT],
        .max_retries = (uint8_t)c[COLUMN_MAX_RETRIES],
        .has_own_max_retries = has_flag(c, HAS_OWN_MAX_RETRIES),
        .priority = (uint8_t)c[COLUMN_PRIORITY],
        .deliveries = (uint32_t)c[COLUMN_DELIVERIES],
        .untried = (uint16_t)c[COLUMN_UNTRIED],
        .updated_at = (int64_t)c[COLUMN_UPDATED_AT],
        .next_at = get_time(c, COLUMN_NEXT_AT, HAS_NEXT_AT),
        .expires_at = get_time(c, COLUMN_EXPIRES_AT, HAS_EXPIRES_AT),
        .first_failed_at = get_time(c, COLUMN_FIRST_FAILED_AT, HAS_FIRST_FAILED_AT),
        .is_retry = has_flag(c, IS_RETRY),
        .is_alone = has_flag(c, IS_ALONE),
        .in_company = has_flag(c, IN_COMPANY),
        .is_excused = has_flag(c, IS_EXCUSED),
        .is_deferred = has_flag(c, IS_DEFERRED),
        .is_unroutable = has_flag(c, IS_UNROUTABLE),
        .is_ordered = has_flag(c, IS_ORDERED),
        .order_key = c[COLUMN_KEY],
        .order_rank = c[COLUMN_RANK] + c[COLUMN_ID],
        .arrival = c[COLUMN_ARRIVAL],
        .crowd = (enum crowd)c[COLUMN_CROWD],
        .has_letter = has_flag(c, HAS_LETTER),
        .letter = has_flag(c, HAS_LETTER) ? get_letter(c) : (struct letter_image){0},
    };
}

static uint64_t crowd_key_of(const struct engine_state *st, const struct slot *s) {
    return st->crowds[s->by_hand ? slot_line_place(st, s)->crowd : slot_extra(st, s)->line].key;
}

void message_row_of(const struct engine_state *st, const struct slot *s, struct row *ret) {
    const struct message_image image = slot_image(st, s);
    const struct extra *x = slot_extra(st, s);
    *ret = (struct row){0};
    uint64_t *c = ret->columns;
    c[COLUMN_ID] = s->id;
    c[COLUMN_QUEUE] = queue_at(st, s->queue)->number;
    c[COLUMN_POSITION8] = s->position8;
    c[COLUMN_BYTES8] = s->bytes8;
    c[COLUMN_PAYLOAD_BYTES] = s->payload_bytes;
    c[COLUMN_SHARED_PAYLOAD] = s->is_shared ? slot_shared_payload(st, s)->number : 0;
    put_image(c, &image);
    const int64_t due_at = slot_due_at(st, s);
    if (due_at != 0 && due_at < image.updated_at)
        c[COLUMN_UNTRIED] |= (uint64_t)(image.updated_at - due_at) << DUE_AGE_SHIFT;
    if (image.has_letter)
        put_letter(c, &image.letter, key_hold_of(st, s));
    if (s->crowd)
        c[COLUMN_KEY] = crowd_key_of(st, s);
    put_flag(c, HAS_EXTRA, s->extra != 0);
    put_flag(c, HAS_STORY, x->has_story);
    put_flag(c, HAS_ERROR, x->error != 0);
    put_time(c, COLUMN_IDEMPOTENCY_UNTIL, HAS_IDEMPOTENCY_UNTIL, idempotency_until(x));
    c[COLUMN_HISTORY8] = x->history / 8;
    c[COLUMN_HISTORY_BYTES] = x->history_bytes;
    c[COLUMN_ERROR8] = x->error ? x->error / 8 - c[COLUMN_HISTORY8] : 0;
    c[COLUMN_DESTINATION] = x->destination;
    c[COLUMN_POSTPONED_STEPS] = x->postponed_steps;
}

static bool is_valid(const struct engine_state *st, const uint64_t *c) {
    bool needs_group = c[COLUMN_STATE] == STATE_DEAD || c[COLUMN_STATE] == STATE_DISCARDED;
    return c[COLUMN_ID] > 0 && c[COLUMN_ID] <= LIMIT_ID && c[COLUMN_ARRIVAL] <= LIMIT_ID &&
           c[COLUMN_STATE] <= STATE_DISCARDED && c[COLUMN_REASON] < REASON_COUNT &&
           c[COLUMN_CROWD] <= CROWD_MOST && !(c[COLUMN_CROWD] && has_flag(c, IS_ORDERED)) &&
           (uint32_t)c[COLUMN_JOB_PART] <= JOB_PART_OPEN &&
           (!needs_group || (has_flag(c, HAS_LETTER) && (uint32_t)c[COLUMN_GROUP])) &&
           (c[COLUMN_DESTINATION] <= st->destinations.count ||
            c[COLUMN_DESTINATION] == DESTINATION_UNCACHED);
}

static void get_extra(const uint64_t *c, struct extra *x) {
    x->idempotency_until = (uint64_t)get_time(c, COLUMN_IDEMPOTENCY_UNTIL, HAS_IDEMPOTENCY_UNTIL) &
                           IDEMPOTENCY_UNTIL_MAX;
    x->history = c[COLUMN_HISTORY8] * 8;
    x->history_bytes = (uint32_t)c[COLUMN_HISTORY_BYTES];
    x->error = has_flag(c, HAS_ERROR)
                   ? (c[COLUMN_ERROR8] + c[COLUMN_HISTORY8]) * 8 & EXTRA_POSITION_MAX
                   : 0;
    x->retry_cause = x->error ? RETRY_UNSORTED : RETRY_NONE;
    x->has_story = has_flag(c, HAS_STORY);
    x->destination = (uint8_t)c[COLUMN_DESTINATION];
    x->postponed_steps = (uint8_t)c[COLUMN_POSTPONED_STEPS];
}

bool message_row_apply(struct engine_state *st, const struct row *row) {
    const uint64_t *c = row->columns;
    if (!is_valid(st, c) || slot_find(st, c[COLUMN_ID]))
        return false;
    uint32_t i = slot_new(st, c[COLUMN_ID]);
    struct slot *s = slot_at(st, i);
    s->queue = queue_of_record(st, c[COLUMN_QUEUE])->place;
    s->position8 = c[COLUMN_POSITION8] & POSITION8_MOST;
    s->bytes8 = c[COLUMN_BYTES8] & BYTES8_MAX;
    s->payload_bytes = (uint32_t)c[COLUMN_PAYLOAD_BYTES];
    if (c[COLUMN_SHARED_PAYLOAD])
        slot_share_payload(st, i, c[COLUMN_SHARED_PAYLOAD]);
    if (has_flag(c, HAS_EXTRA))
        get_extra(c, slot_need_extra(st, s));
    st->live_bytes += slot_record_bytes(s) + slot_extra(st, s)->history_bytes;
    const struct message_image image = get_image(c);
    slot_take_image(st, i, &image);
    const int64_t due_age_ms = (int64_t)(c[COLUMN_UNTRIED] >> DUE_AGE_SHIFT);
    slot_set_due_at(st, s, due_age_ms > 0 ? (int64_t)s->updated_at - due_age_ms : 0);
    if (s->crowd)
        crowd_join(st, i, c[COLUMN_KEY]);
    if (c[COLUMN_HOLD_RANK])
        key_hold_set(st, i,
                     &(struct source_image){.queue = c[COLUMN_HOLD_QUEUE],
                                            .order_key = c[COLUMN_HOLD_KEY],
                                            .order_rank = c[COLUMN_HOLD_RANK]});
    slot_attach(st, i);
    return true;
}
