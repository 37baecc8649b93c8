#include "engine/store/report_index.h"

#include "base/mem.h"
#include "engine/store/context.h"
#include "engine/store/envelopes.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "model/metadata/report_keys.h"

#include <stdlib.h>
#include <string.h>

enum {
    SLOTS_PER_VISIT = 4, /* they are adjacent in memory */
    SUCCESS_MS = 60000,  /* for which a message that succeeded at a retry may still get reports */
    CLAIMS_BYTES_MIN = 8192, /* before finished claims are removed from the notes */
    CREDIT_MAX = 4096,
};

/* -- the table --------------------------------------------------------------------------------- */

static uint64_t hash_of(void *ctx, uint32_t i) {
    return ((struct report_index *)ctx)->entries[i].key >> 1; /* keys are odd */
}

static uint32_t *link_of(void *ctx, uint32_t i) {
    return &((struct report_index *)ctx)->entries[i].next;
}

void index_open(struct engine *e) {
    if (e->reports.index != NULL)
        return;
    struct report_index *x = e->reports.index = mem_alloc(sizeof *x);
    hash_index_init(&x->by_key, x, hash_of, link_of);
    x->scan_end = e->st.slot_count;
    buf_init(&x->claimed, SIZE_MAX);
    buf_init(&x->failed, SIZE_MAX);
    buf_init(&x->due, SIZE_MAX);
}

void index_close(struct engine *e) {
    struct report_index *x = e->reports.index;
    if (x == NULL)
        return;
    hash_index_release(&x->by_key);
    buf_release(&x->claimed);
    buf_release(&x->failed);
    buf_release(&x->due);
    free(x->entries);
    free(x);
    e->reports.index = NULL;
}

const struct index_entry *index_next(const struct report_index *x, uint64_t key,
                                     const struct index_entry *previous) {
    uint32_t i = previous != NULL ? previous->next : hash_index_first(&x->by_key, key >> 1);
    while (i != 0 && x->entries[i].key != key)
        i = x->entries[i].next;
    return i != 0 ? &x->entries[i] : NULL;
}

static const struct slot *slot_of(const struct engine *e, uint64_t id) {
    const uint32_t i = slot_find(&e->st, id);
    return i != 0 ? slot_at(&e->st, i) : NULL;
}

bool index_covers(const struct engine *e, const struct slot *s, int64_t at) {
    if (s == NULL || s->deliveries == 0)
        return false;
    const int64_t age_ms = at - (int64_t)s->updated_at;
    if (s->state == STATE_SUCCEEDED)
        return s->deliveries > 1 && age_ms <= SUCCESS_MS;
    return s->state == STATE_PROCESSING || age_ms <= e->reports.limits.age_max_ms;
}

static void remove_if_stale(struct engine *e, uint32_t i, int64_t now) {
    struct report_index *x = e->reports.index;
    if (x->entries[i].key == 0 || index_covers(e, slot_of(e, x->entries[i].id), now))
        return;
    hash_index_remove(&x->by_key, i);
    x->entries[i] = (struct index_entry){.next = x->first_free};
    x->first_free = i;
}

static uint32_t allocate(struct engine *e, int64_t now) {
    struct report_index *x = e->reports.index;
    for (int n = 0; n < 2 && x->used > 0; n++) {
        x->hand = x->hand % x->used + 1;
        remove_if_stale(e, x->hand, now);
    }
    const uint32_t i = x->first_free;
    if (i != 0) {
        x->first_free = x->entries[i].next;
        return i;
    }
    if (++x->used >= x->cap) {
        x->cap = x->cap != 0 ? 2 * x->cap : 256;
        x->entries = mem_grow(x->entries, x->cap * sizeof *x->entries);
    }
    return x->used;
}

static bool has_entry(const struct report_index *x, uint64_t key, uint64_t id, size_t *ret_count) {
    *ret_count = 0;
    for (const struct index_entry *it = NULL; (it = index_next(x, key, it)); ++*ret_count)
        if (it->id == id)
            return true;
    return false;
}

static void add_entry(struct engine *e, int64_t now, struct index_entry entry) {
    struct report_index *x = e->reports.index;
    size_t count;
    if (has_entry(x, entry.key, entry.id, &count) || count >= INDEX_SHARERS_MAX)
        return;
    const uint32_t i = allocate(e, now);
    x->entries[i] = entry;
    hash_index_add(&x->by_key, i);
}

/* -- notes ------------------------------------------------------------------------------------- */

static void note(struct report_index *x, struct buf *list, uint64_t id) {
    buf_add(list, &id, sizeof id);
    x->credit += x->credit < CREDIT_MAX;
}

static uint64_t id_at(const struct buf *list, size_t offset) {
    uint64_t id;
    memcpy(&id, list->p + offset, sizeof id);
    return id;
}

/* A later delivery follows a failure or a release, which was noted. */
static bool is_unread_claim(const struct engine *e, const struct slot *s) {
    size_t count;
    return s != NULL && s->state == STATE_PROCESSING &&
           !has_entry(e->reports.index, report_key_of_number(s->id), s->id, &count);
}

void index_note_claim(struct engine *e, uint64_t id) {
    struct report_index *x = e->reports.index;
    if (x == NULL)
        return;
    note(x, &x->claimed, id);
    if (x->claimed.n < 2 * x->claimed_kept + CLAIMS_BYTES_MIN)
        return;
    size_t kept = 0;
    for (size_t at = 0; at < x->claimed.n; at += sizeof id) {
        if (is_unread_claim(e, slot_of(e, id_at(&x->claimed, at)))) {
            memmove(x->claimed.p + kept, x->claimed.p + at, sizeof id);
            kept += sizeof id;
        }
    }
    x->claimed.n = x->claimed_kept = kept;
}

void index_note_change(struct engine *e, uint64_t id) {
    if (e->reports.index != NULL)
        note(e->reports.index, &e->reports.index->failed, id);
}

void index_list_due(struct engine *e, uint64_t identity) {
    struct waiting_report *w = report_find(&e->st.reports, identity);
    if (!w->is_due)
        buf_add(&e->reports.index->due, &identity, sizeof identity);
    w->is_due = true;
}

static void add_key(struct engine *e, int64_t now, struct index_entry entry) {
    add_entry(e, now, entry);
    uint32_t cursor = 0;
    for (const struct waiting_report *w; (w = report_next(&e->st.reports, entry.key, &cursor));)
        index_list_due(e, w->identity);
}

void index_add_alias(struct engine *e, uint64_t id, struct span alias) {
    if (alias.n == 0 || (e->reports.index == NULL && e->st.reports.by_age.count == 0))
        return;
    index_open(e);
    add_key(e, (int64_t)slot_of(e, id)->updated_at,
            (struct index_entry){.key = report_key_of_id(alias), .id = id & LIMIT_ID});
}

/* -- reading ----------------------------------------------------------------------------------- */

int64_t index_read_keys(struct engine *e, const struct slot *s, struct report_keys *ret) {
    struct record_message stored;
    read_message_head(e, s, &e->message, &stored);
    struct message_view m = {0};
    view_set_record(&m, &stored);
    m.headers = message_headers(e, &stored);
    report_keys_read(&m, ret);
    return stored.created_at;
}

static void add_message(struct engine *e, int64_t now, const struct slot *s) {
    struct report_keys keys;
    (void)index_read_keys(e, s, &keys);
    for (size_t i = 0; i < keys.count; i++)
        add_key(e, now,
                (struct index_entry){.key = keys.items[i],
                                     .id = s->id & LIMIT_ID,
                                     .is_task = keys.items[i] == keys.task,
                                     .is_payload = keys.items[i] == keys.payload,
                                     .is_shadowed = (keys.shadowed >> i & 1) != 0});
}

bool index_update(struct engine *e, int64_t now, bool with_claims, struct time_budget *budget) {
    struct report_index *x = e->reports.index;
    for (unsigned n = 0; n % SLOTS_PER_VISIT != 0 || budget_take(budget, COST_VISIT); n++) {
        const struct slot *s;
        struct buf *list = x->failed.n > 0 || !with_claims ? &x->failed : &x->claimed;
        const size_t listed = list->n;
        if (listed > 0) {
            list->n -= sizeof(uint64_t);
            s = slot_of(e, id_at(list, list->n));
            if (list == &x->claimed && !is_unread_claim(e, s))
                continue;
        } else if (x->scanned < x->scan_end) {
            s = slot_at(&e->st, ++x->scanned); /* a free slot has no deliveries */
        } else {
            return true;
        }
        if (!index_covers(e, s, now))
            continue;
        if (!message_may_read(e, s, PREFETCH_VIEW, budget)) {
            list->n = listed;
            x->scanned -= listed == 0;
            return false;
        }
        add_message(e, now, s);
    }
    return false;
}
