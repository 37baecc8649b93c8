#include "engine/inspect/causes/safe_titles.h"

#include "base/mem.h"
#include "diagnosis/fingerprint/safe_title.h"
#include "engine/inspect/causes/group_search.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/schemas.h"
#include "engine/store/envelopes.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"

#include <stdlib.h>

enum { SETS = 256, WAYS = 4 };

/* Each set begins with its most recently used entry. */
struct safe_title {
    uint64_t key;
    size_t bytes;
    uint8_t text[FINGERPRINT_TITLE_MAX];
};

/* The entry of the key, or else the one to replace. */
static struct safe_title *use_entry(struct engine *e, uint64_t key) {
    if (e->safe_titles == NULL)
        e->safe_titles = mem_alloc((size_t)SETS * WAYS * sizeof *e->safe_titles);
    struct safe_title *set = e->safe_titles + key % SETS * WAYS;
    size_t i = 0;
    while (i < WAYS - 1 && set[i].key != key)
        i++;
    const struct safe_title entry = set[i];
    memmove(set + 1, set, i * sizeof *set);
    set[0] = entry;
    return set;
}

/* The buffers are private, because the caller may hold a message that it is about to write. */
static void remember(struct engine *e, uint64_t key, struct group_subject subject,
                     const struct failure_facts *facts, const struct failure_cause *cause) {
    struct buf storage = {.max = SIZE_MAX}, headers = {.max = SIZE_MAX}, title = {.max = SIZE_MAX};
    struct record_message stored;
    if (subject.slot != NULL)
        read_message_but(e, subject.slot, LIMIT_PAYLOAD_AT_ONCE, &storage, &stored);
    struct message_view m =
        subject.slot != NULL ? mask_view_of(e, subject.slot, &stored) : *subject.view;
    m.headers = view_headers(&m, &headers);
    if (m.payload.n > LIMIT_PAYLOAD_AT_ONCE || m.is_emptied)
        m.payload = (struct span){.n = LIMIT_PAYLOAD_AT_ONCE}; /* unread */
    else
        engine_decode(e, &m);
    struct mask mapped = mask_of_mapped_errors(e, &m);
    struct message_reader reader = {0};
    reader_open(&reader, &m, &(struct mask){0});
    safe_title_write(&(struct failed_message){&reader, m.key, m.envelope, &mapped}, facts, cause,
                     &title);
    struct safe_title *entry = use_entry(e, key);
    *entry = (struct safe_title){.key = key, .bytes = title.n};
    memcpy(entry->text, title.p, title.n);
    reader_release(&reader);
    mask_release(&mapped);
    buf_release(&title);
    buf_release(&headers);
    buf_release(&storage);
}

void safe_titles_note(struct engine *e, struct group_subject subject,
                      const struct failure_facts *facts, const struct failure_cause *cause) {
    if (subject.slot != NULL ? message_prefetch(e, subject.slot, PREFETCH_RECORD)
                             : subject.view != NULL)
        remember(e, cause->key, subject, facts, cause);
}

/* The oldest letter of the cause, or else one of its retrying messages. NULL if there is none. */
static const struct slot *find_sample(const struct engine_state *st, uint64_t key) {
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        const uint32_t first = letters_first(st, g->dead.count > 0 ? &g->dead : &g->moved);
        if (first != 0)
            return slot_at(st, letter_at(st, first)->slot);
    }
    const struct retry_cause *c = retry_cause_by_key(st, key);
    for (size_t at = 0; c != NULL && at < c->recent_ids.n; at += sizeof(uint64_t)) {
        uint64_t id;
        memcpy(&id, c->recent_ids.p + at, sizeof id);
        const uint32_t slot = slot_find(st, id);
        if (slot != 0 && slot_extra(st, slot_at(st, slot))->error != 0)
            return slot_at(st, slot);
    }
    return NULL;
}

struct span safe_titles_get(struct engine *e, uint64_t key) {
    const struct slot *sample = use_entry(e, key)->key != key ? find_sample(&e->st, key) : NULL;
    if (sample != NULL) {
        struct record_event failure;
        const struct failure_facts facts = mask_cause(e, sample, letter_facts(e, sample, &failure));
        struct failure_cause *cause = mem_alloc(sizeof *cause);
        group_read_cause(e, facts, cause);
        remember(e, key, (struct group_subject){.slot = sample}, &facts, cause);
        free(cause);
    }
    const struct safe_title *entry = use_entry(e, key);
    return span_of(entry->text, entry->key == key ? entry->bytes : 0);
}
