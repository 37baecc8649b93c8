/* Replays a log with gaps. The apply functions assume that every earlier change was applied, so
 * each record is preceded by the lost changes that it implies: a move, or a removal. */
#include "engine/admin/storage/salvage_replay.h"

#include "base/mem.h"
#include "engine/decode.h"
#include "engine/salvage.h"
#include "engine/store/record_types.h"

#include <stdlib.h>

/* A lower bound, which limits the number of messages that a gap can have held. */
#define MESSAGE_RECORD_BYTES_MIN 100

struct salvage *salvage_new(const struct salvage_io *io) {
    struct salvage *v = mem_alloc(sizeof *v);
    v->io = *io;
    state_init(&v->st, 1);
    buf_init(&v->record, SIZE_MAX);
    buf_init(&v->history_links, SIZE_MAX);
    return v;
}

void salvage_free(struct salvage *v) {
    for (uint32_t i = 0; i < v->missing.bucket_count; i++)
        for (struct hash_link *link = v->missing.buckets[i], *next; link; link = next) {
            next = link->next;
            free(link);
        }
    hash_table_release(&v->missing);
    buf_release(&v->history_links);
    buf_release(&v->record);
    state_release(&v->st);
    free(v);
}

bool salvage_read(struct salvage *v, uint64_t position, struct log_record *ret) {
    v->has_failed = v->has_failed || !v->io.read(v->io.ctx, position, &v->record, ret);
    return !v->has_failed;
}

bool salvage_read_message(struct salvage *v, const struct slot *s, struct record_message *ret) {
    struct log_record r;
    v->has_failed =
        !salvage_read(v, slot_position(s), &r) || record_message_get(r.meta, r.data, ret) != OK;
    return !v->has_failed;
}

/* -- missing messages ------------------------------------------------------------------------ */

static void forget_missing(struct salvage *v, uint64_t id) {
    struct hash_link *link = hash_table_first(&v->missing, id);
    if (link)
        hash_table_remove(&v->missing, link);
    free(link);
}

static void note_missing(struct salvage *v, uint64_t id, uint64_t queue, enum state state) {
    forget_missing(v, id);
    if (state == STATE_SUCCEEDED || state == STATE_DISCARDED)
        return;
    struct missing_message *m = mem_alloc(sizeof *m);
    m->id = id;
    m->queue = queue;
    hash_table_add(&v->missing, &m->link, id);
}

/* Ids are consecutive, so those between the last known one and `id` were issued in a gap. */
static void note_ids_below(struct salvage *v, uint64_t id) {
    if (id <= v->st.next_id)
        return;
    if (v->knows_next_id && id - v->st.next_id <= v->gap_bytes / MESSAGE_RECORD_BYTES_MIN)
        for (uint64_t lost = v->st.next_id; lost < id; lost++)
            note_missing(v, lost, 0, STATE_PENDING);
    v->st.next_id = id;
}

static void note_next_id(struct salvage *v, uint64_t id) {
    note_ids_below(v, id);
    v->knows_next_id = true;
    v->gap_bytes = 0;
}

/* The slot of a message that a record mentions; NULL if its payload has not been seen. */
static struct slot *find_slot(struct salvage *v, uint64_t id) {
    note_ids_below(v, id + 1);
    uint32_t i = slot_find(&v->st, id);
    return i ? slot_at(&v->st, i) : NULL;
}

void salvage_gap(struct salvage *v, uint64_t position, uint64_t bytes) {
    v->last_gap = position;
    v->gap_bytes += bytes;
}

/* -- attempt histories ----------------------------------------------------------------------- */

struct history_link {
    uint64_t position, previous;
};

static void link_event(struct salvage *v, const struct slot *s, uint64_t position,
                       uint64_t stored) {
    const struct history_link link = {position, slot_extra(&v->st, s)->history};
    if (stored != 0 && stored != link.previous)
        buf_add(&v->history_links, &link, sizeof link);
}

static int compare_links(const void *a, const void *b) {
    const struct history_link *x = a, *y = b;
    return (x->position > y->position) - (x->position < y->position);
}

uint64_t salvage_previous_event(const struct salvage *v, uint64_t position, uint64_t stored) {
    const struct history_link key = {.position = position}, *link = NULL;
    if (v->history_links.n > 0)
        link = bsearch(&key, v->history_links.p, v->history_links.n / sizeof key, sizeof key,
                       compare_links);
    return link ? link->previous : stored;
}

/* -- implied changes ------------------------------------------------------------------------- */

static uint64_t queue_of(const struct salvage *v, const struct slot *s) {
    return queue_at(&v->st, s->queue)->number;
}

/* Changes no total. */
static void remove_message(struct salvage *v, const struct slot *s) {
    uint64_t id = s->id;
    apply_gone(&v->st,
               &(struct record_gone){
                   .queue = queue_of(v, s), .cause = GONE_DISCARDED, .count = 1, .ids = &id});
}

/* Stands in for a lost copy or move of a message, using the payload of the earlier record. */
static void move_message(struct salvage *v, const struct slot *s, uint64_t queue,
                         const struct message_image *image) {
    struct record_message m;
    if (!salvage_read_message(v, s, &m))
        return;
    const struct slot old = *s;
    const struct extra old_extra = *slot_extra(&v->st, s);
    m.moved_from = queue_of(v, s);
    m.how = m.moved_from == queue ? MESSAGE_CARRIED : MESSAGE_MOVED;
    m.queue = queue;
    m.image = *image;
    remove_message(v, s);
    apply_message(&v->st, &m, slot_position(&old), slot_record_bytes(&old));
    struct extra *x = slot_need_extra(&v->st, find_slot(v, m.id));
    x->history = old_extra.history;
    x->error = old_extra.error;
    x->has_story = old_extra.has_story;
}

/* Returns the slot of an earlier copy of the same message, or NULL. */
static struct slot *prepare_message(struct salvage *v, const struct record_message *m) {
    if (m->how == MESSAGE_ACCEPTED || m->how == MESSAGE_COPIED)
        note_next_id(v, m->id);
    struct slot *s = find_slot(v, m->id);
    forget_missing(v, m->id);
    if (s == NULL || m->how == MESSAGE_CARRIED || m->how == MESSAGE_MOVED)
        return s;
    remove_message(v, s); /* an import has reused its id */
    return NULL;
}

static void prepare_state(struct salvage *v, const struct record_state *r, uint64_t position) {
    const struct slot *s = find_slot(v, r->id);
    if (s == NULL) {
        note_missing(v, r->id, r->queue, r->image.state);
        return;
    }
    link_event(v, s, position, r->event.previous);
    if (queue_of(v, s) != r->queue)
        move_message(v, s, r->queue, &r->image);
}

static void prepare_history(struct salvage *v, const struct record_history *r, uint64_t position) {
    const struct slot *s = find_slot(v, r->id);
    if (s)
        link_event(v, s, position, r->event.previous);
}

/* A run applies only to messages that never died and wait behind no key. */
static void prepare_run(struct salvage *v, const struct record_run *r) {
    for (size_t k = 0; k < r->ids.n / RUN_ID_BYTES; k++) {
        const struct slot *s = find_slot(v, run_id(r, k));
        if (s == NULL) {
            note_missing(v, run_id(r, k), r->queue,
                         r->event == EVENT_SUCCEEDED ? STATE_SUCCEEDED : STATE_PROCESSING);
            continue;
        }
        const struct message_image old = slot_image(&v->st, s);
        const struct message_image plain = {.state = STATE_PENDING,
                                            .max_retries = old.max_retries,
                                            .has_own_max_retries = old.has_own_max_retries,
                                            .priority = old.priority,
                                            .deliveries = old.deliveries,
                                            .updated_at = r->at};
        if (queue_of(v, s) != r->queue || old.has_letter || old.is_ordered || old.crowd)
            move_message(v, s, r->queue, &plain);
    }
}

static void prepare_gone(struct salvage *v, const struct record_gone *r) {
    for (uint32_t k = 0; k < r->count; k++)
        if (find_slot(v, r->ids[k]) == NULL)
            forget_missing(v, r->ids[k]);
}

/* Messages still in a removed queue were either deleted with it or moved away by a lost record.
 * Then the queue stays, so that later records can claim them. True when the record is to be applied. */
static bool prepare_queue_gone(struct salvage *v, const struct record_queue_gone *r) {
    const struct queue *q = queue_by_number(&v->st, r->queue);
    for (enum set set = 0; q && set < SET_COUNT; set++)
        if (q->sets[set])
            return false;
    return true;
}

enum err salvage_record(struct salvage *v, const struct log_record *r) {
    uint64_t ids[RECORD_GONE_IDS];
    struct any_record u;
    if (decode_record(r, ids, &u) != OK)
        return v->has_failed ? ERR_IO : ERR_CORRUPT;
    if (r->type == RECORD_ENGINE) {
        note_next_id(v, u.engine.next_id);
    } else if (r->type == RECORD_MESSAGE) {
        const struct slot *earlier = prepare_message(v, &u.message);
        if (earlier) /* it may be in another queue than this record assumes */
            remove_message(v, earlier);
    } else if (r->type == RECORD_STATE) {
        prepare_state(v, &u.state, r->position);
    } else if (r->type == RECORD_HISTORY) {
        prepare_history(v, &u.history, r->position);
    } else if (r->type == RECORD_RUN) {
        prepare_run(v, &u.run);
    } else if (r->type == RECORD_GONE) {
        prepare_gone(v, &u.gone);
    } else if (r->type == RECORD_QUEUE_GONE && !prepare_queue_gone(v, &u.queue_gone)) {
        return OK;
    }
    return v->has_failed ? ERR_IO : apply_record(&v->st, r);
}

/* True if the loss of such a record can bring back a message, job or token that had ended. A record without
 * data can be lost in this way too: its header has a checksum for the empty data part. */
static bool decides_outcome(uint8_t type) {
    switch (type) {
    case RECORD_STATE:
    case RECORD_RUN:
    case RECORD_GONE:
    case RECORD_QUEUE:
    case RECORD_QUEUE_GONE:
    case RECORD_JOB:
    case RECORD_JOB_LETTERS:
    case RECORD_JOB_SKIP:
    case RECORD_JOB_GONE:
    case RECORD_TOKEN_GONE:
        return true;
    default:
        return false;
    }
}

void salvage_record_meta(struct salvage *v, const struct log_record *r) {
    struct record_message m;
    if (r->type != RECORD_MESSAGE || record_message_get(r->meta, r->data, &m) != OK) {
        if (decides_outcome(r->type))
            salvage_gap(v, r->position, r->bytes);
        return;
    }
    const struct slot *earlier = prepare_message(v, &m);
    if (earlier) {
        move_message(v, earlier, m.queue, &m.image);
        return;
    }
    note_missing(v, m.id, m.queue, m.image.state);
    if (m.how == MESSAGE_ACCEPTED || m.how == MESSAGE_COPIED)
        queue_of_record(&v->st, m.queue)->ledger.accepted++;
}

void salvage_drop_incomplete(struct salvage *v) {
    for (uint32_t i = 1; i <= v->st.slot_count; i++) {
        const struct slot *s = slot_at(&v->st, i);
        if (!s->is_shared || slot_shared_payload(&v->st, s)->position != 0)
            continue;
        note_missing(v, s->id, queue_of(v, s), s->state);
        remove_message(v, s);
    }
}
