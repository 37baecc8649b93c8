#include "engine/delivery/reports/retry_copies.h"

#include "base/mem.h"
#include "engine/delivery/reports/match.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "model/dialect/attempt.h"
#include "model/metadata/metadata.h"

#include <stdlib.h>

enum { SETS = 4096, WAYS = 8, BACKFILL_MESSAGES = 1024, IDLE_MS = 3600 * 1000 };

struct entry {
    uint64_t key;
    int64_t used_at;
    uint64_t copies;  /* that no failure has taken */
    uint64_t copy_id; /* of the newest */
    int64_t copied_at;
    uint64_t reported_id;
    int64_t failed_at;
};

struct retry_copies {
    int64_t opened_at, reported_at;
    uint64_t first_id; /* of the messages that it has seen */
    struct buf message;
    struct entry entries[SETS][WAYS];
};

static struct entry *find(struct retry_copies *all, uint64_t key) {
    struct entry *set = all->entries[key % SETS];
    for (size_t i = 0; key != 0 && i < WAYS; i++)
        if (set[i].key == key)
            return &set[i];
    return NULL;
}

static struct entry *find_or_add(struct retry_copies *all, uint64_t key, int64_t now) {
    struct entry *entry = find(all, key), *set = all->entries[key % SETS];
    if (entry == NULL) {
        entry = set;
        for (size_t i = 1; i < WAYS; i++)
            entry = set[i].used_at < entry->used_at ? &set[i] : entry;
        *entry = (struct entry){.key = key};
    }
    entry->used_at = now;
    return entry;
}

static void add_copy(struct retry_copies *all, uint64_t key, uint64_t id, int64_t now) {
    if (key == 0)
        return;
    struct entry *entry = find_or_add(all, key, now);
    entry->copies++;
    entry->copy_id = id;
    entry->copied_at = now;
}

/* -- identities -------------------------------------------------------------------------------- */

/* A large payload is left out, so that it never has to be read. */
static struct message_new content_of(const struct record_message *m) {
    const bool has_payload = m->payload.p != NULL && m->payload.n <= LIMIT_PAYLOAD_AT_ONCE;
    return (struct message_new){.payload = has_payload ? m->payload : span_str(""),
                                .headers = m->headers,
                                .key = m->key,
                                .envelope = m->envelope};
}

static uint64_t key_of_queue(const struct queue *q) {
    return hash64(span_of(&q->number, sizeof q->number), 0);
}

static struct retry_identity identity_of(const struct message_new *m) {
    const struct span id = metadata_unpack(m->envelope).properties[STANDARD_MESSAGE_ID];
    return (struct retry_identity){{[IDENTITY_CONTENT] = attempt_content(m),
                                    [IDENTITY_MESSAGE_ID] = id.n > 0 ? hash64(id, 0) : 0}};
}

struct retry_identity retry_identity_of(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_head(e, s, &e->reports.copies->message, &m);
    const struct message_new content = content_of(&m);
    struct retry_identity identity = identity_of(&content);
    identity.keys[IDENTITY_QUEUE] = key_of_queue(queue_at(&e->st, s->queue));
    return identity;
}

/* -- copies ------------------------------------------------------------------------------------ */

static bool has_retry_mark(const struct message_new *m) {
    if (!attempt_may_be_retry(m))
        return false;
    const struct attempt_marks marks = attempt_marks_read(m);
    return marks.retries > 0 || marks.has_retry_stamp;
}

/* Producers may send equal contents, so the content counts only while the failed message is in flight. */
static bool follows_report(const struct engine *e, const struct retry_identity *identity) {
    if (find(e->reports.copies, identity->keys[IDENTITY_MESSAGE_ID]) != NULL)
        return true;
    const struct entry *entry = find(e->reports.copies, identity->keys[IDENTITY_CONTENT]);
    const uint32_t i =
        entry != NULL && entry->reported_id != 0 ? slot_find(&e->st, entry->reported_id) : 0;
    return i != 0 && slot_at(&e->st, i)->state == STATE_PROCESSING &&
           entry->copy_id < entry->reported_id;
}

void retry_copies_note_publish(struct engine *e, int64_t now, const struct publisher *publisher,
                               const struct queue *to, const struct record_message *m) {
    const struct role_verdict role = queue_role_of(&e->st, to);
    const bool is_delayed =
        role.role == QUEUE_ROLE_DELAY ||
        (m->image.expires_at != 0 && dead_topic_takes(&to->effective, REASON_EXPIRED));
    if (!is_delayed && !(role.role == QUEUE_ROLE_WORK && role.has_workers))
        return;
    const struct queue *consumed =
        publisher->consumed_queue.n > 0 ? queue_by_name(&e->st, publisher->consumed_queue) : NULL;
    const bool is_from_consumer = consumed != NULL && (consumed == to || is_delayed);
    const struct message_new content = content_of(m);
    const struct retry_identity identity = identity_of(&content);
    const bool is_evident = has_retry_mark(&content) || follows_report(e, &identity);
    if (!is_evident && !is_from_consumer)
        return;
    /* A counter in the payload changes the content, so only the queue links the two messages. */
    if (!is_evident && attempt_payload_has_counter(content.payload)) {
        add_copy(e->reports.copies, key_of_queue(consumed), 0, now);
        return;
    }
    for (size_t i = 0; i < IDENTITY_QUEUE; i++)
        add_copy(e->reports.copies, identity.keys[i], m->id, now);
}

void retry_copies_note_parked(struct engine *e, int64_t now, const struct queue *q) {
    add_copy(e->reports.copies, key_of_queue(q), 0, now);
}

/* -- failures ---------------------------------------------------------------------------------- */

void retry_copies_note_report(struct engine *e, int64_t now, const struct slot *s,
                              int64_t failed_at) {
    const struct retry_identity identity = retry_identity_of(e, s);
    for (size_t i = 0; i < IDENTITY_QUEUE && identity.keys[i] != 0; i++) {
        struct entry *entry = find_or_add(e->reports.copies, identity.keys[i], now);
        entry->reported_id = s->id;
        entry->failed_at = failed_at;
    }
}

bool retry_copies_cover(const struct engine *e, const struct slot *s) {
    return s->id >= e->reports.copies->first_id ||
           (int64_t)s->updated_at >= e->reports.copies->opened_at;
}

int64_t retry_copies_failed_at(const struct engine *e, const struct retry_identity *identity) {
    const struct entry *entry = find(e->reports.copies, identity->keys[IDENTITY_CONTENT]);
    return entry != NULL ? entry->failed_at : 0;
}

bool retry_copies_follow(const struct engine *e, const struct retry_identity *identity,
                         uint64_t id) {
    for (size_t i = 0; i < IDENTITY_QUEUE; i++) {
        const struct entry *entry = find(e->reports.copies, identity->keys[i]);
        if (entry != NULL && entry->copies > 0 && entry->copy_id > id)
            return true;
    }
    return false;
}

bool retry_copies_take(struct engine *e, const struct retry_identity *identity, uint64_t id,
                       int64_t failed_at) {
    bool is_retried = false;
    for (size_t i = 0; i < (is_retried ? IDENTITY_QUEUE : IDENTITY_KEYS); i++) {
        struct entry *entry = find(e->reports.copies, identity->keys[i]);
        if (entry == NULL || entry->copies == 0)
            continue;
        /* A report by a task's id may have reached the retry instead of the message that failed. */
        const bool follows =
            entry->copy_id > id || entry->copied_at >= failed_at - REPORT_CLOCK_SKEW_MS;
        entry->copies = follows ? entry->copies - 1 : 0;
        is_retried |= follows;
    }
    return is_retried;
}

/* -- the cache --------------------------------------------------------------------------------- */

static void backfill(struct engine *e, struct retry_copies *all) {
    all->first_id = e->st.next_id > BACKFILL_MESSAGES ? e->st.next_id - BACKFILL_MESSAGES : 1;
    for (uint64_t id = all->first_id; id < e->st.next_id; id++) {
        const uint32_t i = slot_find(&e->st, id);
        const struct slot *s = i != 0 ? slot_at(&e->st, i) : NULL;
        if (s == NULL || all->opened_at - (int64_t)s->updated_at > HEALTH_WINDOW_MS ||
            !message_prefetch(e, s, PREFETCH_VIEW))
            continue;
        struct record_message m;
        read_message_head(e, s, &all->message, &m);
        retry_copies_note_publish(e, m.created_at, &(struct publisher){0},
                                  queue_at(&e->st, s->queue), &m);
    }
}

void retry_copies_open(struct engine *e, int64_t now) {
    if (e->reports.copies == NULL) {
        struct retry_copies *all = e->reports.copies = mem_alloc(sizeof *all);
        buf_init(&all->message, SIZE_MAX);
        all->opened_at = now;
        backfill(e, all);
    }
    e->reports.copies->reported_at = now;
}

void retry_copies_close(struct engine *e) {
    if (e->reports.copies != NULL)
        buf_release(&e->reports.copies->message);
    free(e->reports.copies);
    e->reports.copies = NULL;
}

void retry_copies_expire(struct engine *e, int64_t now) {
    if (e->reports.copies != NULL && now - e->reports.copies->reported_at >= IDLE_MS)
        retry_copies_close(e);
}
