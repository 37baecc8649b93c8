/* Compacting a segment that cannot be parsed. The state has the position of every live record, so one pass over it yields a
 * substitute for each: the whole image of an object that is kept in memory, and only the key of any other. */
#include "engine/storage/damage_int.h"

#include "base/mem.h"
#include "engine/records/types.h"
#include "log/log_damage.h"

#include <stdlib.h>

struct evacuation {
    uint64_t end;       /* of the segment */
    struct buf records; /* struct log_record, by position */
    struct buf copies;  /* char *: the memory that they point to */
    size_t done;
    unsigned type; /* of the images that are being visited */
};

static struct log_record *records_of(const struct evacuation *v) {
    return (struct log_record *)(void *)v->records.p;
}

static size_t count_of(const struct evacuation *v) {
    return v->records.n / sizeof(struct log_record);
}

/* spans[0] is the meta part, the others are the data part. */
static void add(struct evacuation *v, struct log_record r, struct span *spans, size_t count) {
    size_t bytes = spans_bytes(spans, count);
    char *copy = spans_keep(spans, count);
    buf_add(&v->copies, &copy, sizeof copy);
    r.meta = span_of(copy, spans[0].n);
    r.data = span_of(copy + r.meta.n, bytes - r.meta.n);
    buf_add(&v->records, &r, sizeof r);
}

static void add_image(void *ctx, struct any_record *image) {
    struct evacuation *v = ctx;
    if (image->position == 0 || image->position >= v->end)
        return;
    struct encoded_record encoded;
    record_encode(record_kind(v->type)->fields, image, &encoded);
    struct span spans[1 + JOB_SPANS] = {span_of(encoded.meta, encoded.meta_bytes)};
    memcpy(spans + 1, encoded.data, encoded.data_count * sizeof *spans);
    add(v,
        (struct log_record){
            .position = image->position, .type = (uint8_t)v->type, .bytes = image->bytes},
        spans, 1 + encoded.data_count);
}

static void add_messages(const struct engine_state *st, struct evacuation *v) {
    for (uint32_t i = 1; i <= st->slot_count; i++) {
        const struct slot *s = slot_at(st, i);
        if (slot_position(s) >= v->end || slot_find(st, s->id) != i)
            continue;
        uint8_t meta[RECORD_META_MAX];
        size_t n = record_message_put(meta, &(struct record_message){.id = s->id});
        add(v,
            (struct log_record){.position = slot_position(s),
                                .type = RECORD_MESSAGE,
                                .bytes = slot_record_bytes(s)},
            &(struct span){meta, n}, 1);
    }
}

static void add_payloads_and_audit(const struct engine_state *st, struct evacuation *v) {
    v->type = RECORD_PAYLOAD;
    for (uint32_t i = 1; i <= st->payloads.count; i++) {
        const struct shared_payload *p = &st->payloads.items[i];
        if (p->number != 0)
            add_image(v, &(struct any_record){.position = p->position,
                                              .bytes = p->record_bytes,
                                              .number = p->number});
    }
    v->type = RECORD_AUDIT;
    for (uint64_t number = st->audit.first; number < st->audit.first + st->audit.count; number++) {
        const struct audit_place *p = audit_at(st, number);
        if (p != NULL)
            add_image(v,
                      &(struct any_record){.position = p->position,
                                           .bytes = p->bytes,
                                           .audit = {.number = number, .action = AUDIT_SALVAGE}});
    }
}

static void add_key_states(const struct queue *q, struct evacuation *v) {
    v->type = RECORD_KEY_STATE;
    for (const struct key_entry *k = NULL; (k = key_entry_next(q, k)) != NULL;)
        add_image(
            v, &(struct any_record){.position = k->position,
                                    .bytes = k->record_bytes,
                                    .key_state = {.queue = q->number, .lost_key = k->link.hash}});
}

static int compare_positions(const void *a, const void *b) {
    const struct log_record *x = a, *y = b;
    return (x->position > y->position) - (x->position < y->position);
}

static struct evacuation *evacuation_new(struct engine *e) {
    struct evacuation *v = mem_alloc(sizeof *v);
    v->end = (log_oldest(e->log) + 1) * (uint64_t)log_space(e->log).segment;
    buf_init(&v->records, SIZE_MAX);
    buf_init(&v->copies, SIZE_MAX);
    for (v->type = 0; v->type < RECORD_TYPE_END; v->type++)
        record_visit_images(&e->st, v->type, &(struct image_visitor){add_image, v});
    add_messages(&e->st, v);
    add_payloads_and_audit(&e->st, v);
    for (uint32_t i = 1; i <= e->st.queue_count; i++)
        if (queue_at(&e->st, i) != NULL)
            add_key_states(queue_at(&e->st, i), v);
    if (count_of(v) > 0)
        qsort(records_of(v), count_of(v), sizeof(struct log_record), compare_positions);
    return v;
}

bool evacuation_step(struct engine *e, size_t bytes, const struct log_reader *reader) {
    if (e->evacuation == NULL)
        e->evacuation = evacuation_new(e);
    struct evacuation *v = e->evacuation;
    if (v->done < count_of(v))
        v->done +=
            log_clean_supply(e->log, records_of(v) + v->done, count_of(v) - v->done, bytes, reader);
    bool is_done = v->done == count_of(v);
    if (is_done)
        evacuation_release(e);
    return is_done;
}

void evacuation_release(struct engine *e) {
    struct evacuation *v = e->evacuation;
    if (v == NULL)
        return;
    for (size_t i = 0; i < count_of(v); i++)
        free(((char **)(void *)v->copies.p)[i]);
    buf_release(&v->copies);
    buf_release(&v->records);
    free(v);
    e->evacuation = NULL;
}
