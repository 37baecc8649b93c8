#include "engine/redrive/sources/identities.h"

#include "base/glob.h"
#include "engine/inspect/message_views.h"
#include "engine/publish/topic_keys.h"
#include "engine/redrive/sources/duplicate_links.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/sources.h"
#include "engine/store/key_hashes.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"
#include "model/dialect/text.h"
#include "model/metadata/metadata.h"
#include "model/metadata/value.h"

#include <limits.h>

#define DAY_MS INT64_C(86400000)
#define LIVE_IDENTITY_MS (10 * 60 * 1000)
#define IMPORT_IDENTITY_MS (30 * DAY_MS)
#define RECORD_IDENTITY_MS (7 * DAY_MS)
#define CLOCK_SKEW_MS 60000
#define SUSPECTED_MS (15 * 60000) /* after its closing, a letter can be suspected for this time */
#define PREFETCH_LETTERS 32
#define PREFETCH_CHAINS (PREFETCH_LETTERS * SENT_IDENTITIES * 3 / 2)
#define PREFETCH_STEPS 5 /* along each chain */
#define ANCESTORS_MAX 16
#define COMPARED_HEADERS_MAX 64
#define EQUAL_CONTENTS_MAX 32 /* sent letters with one digest that are recognized by it */

/* Keep the hashes of a queue apart from each other, and from those of the exchange with the same number. */
#define IDENTITY_SALT (UINT64_C(1) << 63)
#define SENT_ID_SALT (UINT64_C(1) << 62)
#define CONTENT_SALT (UINT64_C(1) << 61)
#define RECORD_SALT (UINT64_C(1) << 60)
#define IMPORT_SALT (UINT64_C(1) << 59)
#define RETURN_SALT (UINT64_C(1) << 58)
#define SERVED_SALT (UINT64_C(1) << 57)
#define SUSPECT_SALT (UINT64_C(1) << 56)

static const struct topic_key *find(const struct engine *e, struct hash128 hash) {
    return topic_key_by_hash(&e->st.topology.keys, hash);
}

/* NULL unless the queue has such a message that has died. */
static const struct slot *find_slot(const struct engine *e, const struct queue *q, uint64_t id) {
    uint32_t i = id ? slot_find(&e->st, id) : 0;
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    return s && s->queue == q->place && slot_letter(&e->st, s) ? s : NULL;
}

static const struct slot *recall(const struct engine *e, const struct queue *q,
                                 struct hash128 hash) {
    const struct topic_key *key = find(e, hash);
    return key ? find_slot(e, q, key->image.id) : NULL;
}

/* For the ids of received and sent records, which earlier releases have stored too. */
static struct hash128 stored_id_hash(const struct engine *e, uint64_t scope, struct span id) {
    const struct hash128 hash = key_hash(scope, id);
    return find(e, hash) ? hash : legacy_key_hash(scope, id);
}

/* -- records that are read twice ----------------------------------------------------------------- */

/* False unless the letter has a position in its dead-letter topic. */
static bool import_hash(const struct queue *q, struct span provenance, struct span payload,
                        struct hash128 *ret) {
    struct source_origin o;
    if (!source_origin_unpack(provenance, &o) || o.read_offset < 0)
        return false;
    const uint64_t parts[] = {hash64(o.read_from, 0), (uint64_t)o.read_partition,
                              (uint64_t)o.read_offset, hash64(payload, 0)};
    *ret = key_hash(q->number | IMPORT_SALT, span_of(parts, sizeof parts));
    return true;
}

void identity_append_imported(struct engine *e, int64_t now, const struct queue *q,
                              const struct record_message *m) {
    struct hash128 hash;
    if (import_hash(q, m->provenance, m->payload, &hash))
        append_key(e, &(struct record_topic_key){hash, m->id, now + IMPORT_IDENTITY_MS});
}

bool identity_is_imported(const struct engine *e, const struct queue *q,
                          const struct source_item *item) {
    struct hash128 hash;
    return q->ledger.moved_in > 0 && import_hash(q, item->provenance, item->payload, &hash) &&
           find(e, hash);
}

bool identity_is_known(const struct engine *e, const struct queue *q,
                       const struct source_item *item) {
    return item->identity.n > 0 &&
           find(e, stored_id_hash(e, q->number | IDENTITY_SALT, item->identity));
}

bool identity_has_letter(const struct engine *e, const struct queue *q,
                         const struct source_item *item) {
    const struct slot *s =
        recall(e, q, stored_id_hash(e, q->number | IDENTITY_SALT, item->identity));
    return s && s->state != STATE_DISCARDED;
}

void identity_append(struct engine *e, int64_t now, const struct queue *q,
                     const struct source_item *item, uint64_t id) {
    bool is_live = item->reason == REASON_NONE;
    if (item->identity.n > 0 && !(is_live && item->is_identity_weak))
        append_key(e,
                   &(struct record_topic_key){key_hash(q->number | IDENTITY_SALT, item->identity),
                                              id, now + (is_live ? LIVE_IDENTITY_MS : DAY_MS)});
}

/* -- letters that were put back ------------------------------------------------------------------ */

void identity_append_returned(struct engine *e, int64_t now, const struct slot *s,
                              struct span sent_id) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (sent_id.n > 0)
        append_key(e, &(struct record_topic_key){key_hash(q->number | RETURN_SALT, sent_id), s->id,
                                                 now + RECORD_IDENTITY_MS});
}

struct span identity_lost_origin(struct engine *e, const struct queue *q,
                                 const struct source_item *item) {
    const struct slot *s =
        item->sent_id.n > 0 ? recall(e, q, key_hash(q->number | RETURN_SALT, item->sent_id)) : NULL;
    struct source_origin o;
    if (!s || !source_origin_unpack(item->provenance, &o) || o.topic.n > 0 || o.is_incomplete)
        return (struct span){0};
    struct message_view m;
    view_stored(e, s, SIZE_MAX, &m);
    buf_clear(&e->provenance);
    buf_add_span(&e->provenance, m.provenance);
    return buf_span(&e->provenance);
}

/* -- several letters of one record --------------------------------------------------------------- */

/* A later failure of a sent record has a parent too, but it has not replaced that parent. */
static bool may_be_edited(struct engine *e, const struct queue *q, uint64_t parent_id) {
    for (unsigned n = 0; parent_id && n < ANCESTORS_MAX; n++) {
        const struct slot *parent = find_slot(e, q, parent_id);
        if (!parent || slot_letter(&e->st, parent)->edited_to ||
            !message_prefetch(e, parent, PREFETCH_RECORD))
            return true;
        struct record_message m;
        read_message_but(e, parent, 0, &e->facts, &m);
        parent_id = m.parent_id;
    }
    return parent_id != 0;
}

/* Each partition of a log has the same offsets. Without the partition, only a key tells them apart. */
static bool identifies_record(const struct source_origin *o, struct span key, bool is_log) {
    return o->message_id.n > 0 || (o->offset >= 0 && (!is_log || o->partition >= 0 || key.n > 0));
}

/* Pulsar's clients spell one message id in different ways, but derive the same offset from it. */
static uint64_t position_hash(const struct source_origin *o, bool is_log) {
    const size_t id_bytes = is_log && o->offset >= 0 ? 0 : o->message_id.n;
    return hash64(span_of(o->message_id.p, id_bytes), (uint64_t)o->offset);
}

/* An edit may have changed only headers, so copies are equal only within a job, or if jobs apply the same patch. */
static uint64_t edit_identity(const struct job *j) {
    return j->image.patch.n > 0 ? hash64(j->image.patch, 0) : j->number;
}

struct hash128 record_identity(struct engine *e, const struct slot *s, const struct message_view *m,
                               struct span topic, bool is_log) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct job *j = outbound_job(e, s);
    struct source_origin o;
    if (!source_origin_unpack(m->provenance, &o) || source_origin_returns_to(&o, topic) ||
        !identifies_record(&o, m->key, is_log))
        return (struct hash128){0};
    const bool is_edited = may_be_edited(e, q, m->parent_id);
    if (j ? j->image.is_return : is_edited || !is_log)
        return (struct hash128){0};
    const uint64_t parts[] = {
        hash64(topic, hash64(o.topic, 0)),
        is_log ? 0 : hash64(o.consumer, 0),
        (uint64_t)o.partition,
        position_hash(&o, is_log),
        (uint64_t)o.timestamp,
        hash64(m->payload, hash64(m->key, metadata_unpack(m->envelope).flags)),
        is_edited ? edit_identity(j) : 0};
    return key_hash(q->number | RECORD_SALT, span_of(parts, sizeof parts));
}

static bool have_different_consumers(struct engine *e, const struct slot *a, const struct slot *b) {
    const struct span first = outbound_route(e, a, (struct span){0}, false).consumer;
    const uint64_t hash = hash64(first, 0);
    const struct span second = outbound_route(e, b, (struct span){0}, false).consumer;
    return first.n > 0 && second.n > 0 && hash != hash64(second, 0);
}

/* The hashes of a letter's consumer and of its headers, in any order. False if the letter has no message id, or may have
 * taken it from its parent. */
static bool hash_member(struct engine *e, const struct slot *s, uint64_t *ret_consumer,
                        uint64_t *ret_headers) {
    struct record_message m;
    struct source_origin o;
    read_message_but(e, s, 0, &e->facts, &m);
    if (m.parent_id != 0 || !source_origin_unpack(m.provenance, &o) || o.message_id.n == 0)
        return false;
    *ret_consumer = hash64(o.consumer, (uint64_t)o.attempts);
    *ret_headers = 0;
    struct typed_header h;
    for (struct span list = metadata_unpack(m.envelope).headers; typed_header_next(&list, &h);)
        *ret_headers += hash64(h.value.bytes, hash64(h.name, 0));
    return true;
}

/* Some Pulsar clients give all messages of a batch one id. Only their headers may tell them apart. */
static bool are_different_members(struct engine *e, const struct slot *a, const struct slot *b) {
    uint64_t consumers[2], headers[2];
    return hash_member(e, a, &consumers[0], &headers[0]) &&
           hash_member(e, b, &consumers[1], &headers[1]) && consumers[0] == consumers[1] &&
           headers[0] != headers[1];
}

/* Records when the send of another letter last served this one. */
static struct hash128 served_hash(const struct queue *q, uint64_t id) {
    return key_hash(q->number | SERVED_SALT, span_of(&id, sizeof id));
}

bool record_was_sent(struct engine *e, uint64_t id, struct hash128 record, bool is_log) {
    const struct topic_key *key = record.lo ? find(e, record) : NULL;
    if (!key || key->image.id == id)
        return false;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, id));
    const struct job *j = outbound_job(e, s);
    if (!j) /* a replay always sends */
        return false;
    const struct slot *other = find_slot(e, queue_at(&e->st, s->queue), key->image.id);
    if (other && (!message_prefetch(e, other, PREFETCH_RECORD) ||
                  (is_log && are_different_members(e, s, other))))
        return false;
    /* A letter of a failed sample that the job has selected again awaits another send. */
    if (other && slot_letter(&e->st, other)->job == j->number && slot_set(other) != SET_UNSENT &&
        slot_letter(&e->st, other)->job_part != JOB_PART_REMAINING &&
        key->image.until - RECORD_IDENTITY_MS >= j->image.created_at)
        return true;
    /* Another send counts only if it is not known to have failed, and this letter cannot be its failure: the letter is
     * older, or it comes from a slower consumer, which has the sent record still ahead of it. */
    if (j->image.force || !other || slot_set(other) == SET_UNSENT ||
        !slot_extra(&e->st, other)->is_outbound)
        return false;
    const struct letter *l = slot_letter(&e->st, s);
    const int64_t sent_at = key->image.until - RECORD_IDENTITY_MS;
    if (l->redrive_count == 1)
        return l->died_at <= sent_at || have_different_consumers(e, s, other);
    /* A recalled letter keeps its time of death, but a send that has served it once does not count again. */
    const struct topic_key *served = find(e, served_hash(queue_at(&e->st, s->queue), id));
    return l->redrive_count == slot_letter(&e->st, other)->redrive_count && l->died_at <= sent_at &&
           (!served || served->image.until < key->image.until);
}

/* -- second deaths ------------------------------------------------------------------------------- */

static struct hash128 content_hash(const struct queue *q, uint64_t digest, uint64_t index) {
    const uint64_t parts[] = {digest, index};
    return key_hash(q->number | CONTENT_SALT, span_of(parts, sizeof parts));
}

static struct hash128 sent_id_hash(const struct queue *q, struct span sent_id) {
    return key_hash(q->number | SENT_ID_SALT, sent_id);
}

static bool is_observed(const struct engine *e, const struct slot *s) {
    return s && slot_is_observed(&e->st, s);
}

void identities_append_sent(struct engine *e, int64_t now, const struct slot *s,
                            const struct round_letter *sent) {
    const struct queue *q = queue_at(&e->st, s->queue);
    int64_t until = now + sent->observe_ms + DAY_MS + q->effective.keep_sent_ms;
    if (sent->text.n > 0)
        append_key(e, &(struct record_topic_key){sent_id_hash(q, sent->text), s->id, until});
    if (sent->record.lo)
        append_key(
            e, &(struct record_topic_key){sent->is_duplicate ? served_hash(q, s->id) : sent->record,
                                          s->id, now + RECORD_IDENTITY_MS});
    for (uint64_t i = 0; i < EQUAL_CONTENTS_MAX; i++) {
        const struct hash128 hash = content_hash(q, sent->digest, i);
        const struct slot *other = recall(e, q, hash);
        if (other == s || !is_observed(e, other)) {
            append_key(e, &(struct record_topic_key){hash, s->id, until});
            break;
        }
    }
}

/* Each step along a chain of a large table misses the cache. Following many chains together overlaps the misses. */
void identities_prefetch(const struct engine *e, const struct queue *q,
                         const struct send_round *round, size_t index) {
    const struct topic_key_table *t = &e->st.topology.keys;
    if (index % PREFETCH_LETTERS != 0 || t->items == NULL)
        return;
    uint64_t hashes[PREFETCH_CHAINS];
    size_t count = 0;
    for (size_t i = index; i < round->count && i < index + PREFETCH_LETTERS; i++) {
        const struct round_letter *r = &round->letters[i];
        hashes[count++] = r->record.lo;
        if (r->outcome == ROUND_SENT) {
            hashes[count++] = sent_id_hash(q, r->text).lo;
            hashes[count++] = content_hash(q, r->digest, 0).lo;
        }
    }
    /* While the table grows, every second new key makes it split the next bucket. */
    for (size_t i = 0, splits = count / 2;
         round->letters[index].outcome == ROUND_SENT && i < splits; i++)
        hashes[count++] = t->by_hash.split + i;
    uint32_t items[PREFETCH_CHAINS];
    for (size_t i = 0; i < count; i++)
        items[i] = hash_index_first(&t->by_hash, hashes[i]);
    for (size_t step = 0; step < PREFETCH_STEPS; step++) {
        for (size_t i = 0; i < count; i++) {
            if (step > 0 && items[i])
                items[i] = t->items[items[i]].next;
            __builtin_prefetch(&t->items[items[i]].image);
            __builtin_prefetch(&t->items[items[i]].next);
        }
    }
}

static bool conflict(struct span a, struct span b) {
    return a.n > 0 && b.n > 0 && !span_equal(a, b);
}

/* Events often have equal or empty values, and differ only in their headers. */
static unsigned count_other_headers(const struct source_item *item, struct span sent_envelope) {
    struct span returned = metadata_unpack(item->envelope).headers;
    const struct span sent_headers = metadata_unpack(sent_envelope).headers;
    struct typed_header a, b;
    unsigned count = 0;
    for (unsigned n = 0; n < COMPARED_HEADERS_MAX && typed_header_next(&returned, &a); n++) {
        if (item->broker_headers && glob_match(span_str(item->broker_headers), a.name))
            continue;
        for (struct span sent = sent_headers; typed_header_next(&sent, &b);)
            count += span_equal(a.name, b.name) && conflict(a.value.bytes, b.value.bytes);
    }
    return count;
}

static struct span header_value(struct span envelope, const char *name) {
    struct typed_header h;
    for (struct span list = metadata_unpack(envelope).headers; typed_header_next(&list, &h);)
        if (span_equal_str(h.name, name))
            return h.value.bytes;
    return (struct span){0};
}

/* Watermill's poison queue keeps a message's UUID. Other consumers may give each dead letter a new one. */
static bool has_other_uuid(const struct source_item *item, struct span dialect,
                           struct span sent_envelope) {
    static const char name[] = "_watermill_message_uuid";
    return span_equal_str(dialect, "watermill") &&
           conflict(header_value(item->envelope, name), header_value(sent_envelope, name));
}

struct comparison {
    bool is_same_topic, is_same_consumer, is_same_content;
    bool has_log_position; /* the returned record names its place in a log */
    bool is_at_first_position;
    unsigned differences; /* in the key, the flags, and the headers of an unmarked record */
    int64_t created_at;
    uint64_t position; /* a hash of the sent letter's first one; 0 unless it identifies a record */
};

static struct comparison compare(struct engine *e, const struct slot *s,
                                 const struct source_intake *in, const struct source_item *item) {
    struct source_origin sent = SOURCE_ORIGIN_UNKNOWN, returned = SOURCE_ORIGIN_UNKNOWN;
    (void)source_origin_unpack(item->provenance, &returned);
    bool is_same_topic = !conflict(returned.topic, outbound_topic(e, s));
    struct message_view m;
    view_stored(e, s, SIZE_MAX, &m);
    (void)source_origin_unpack(m.provenance, &sent);
    bool is_at_origin = span_equal(returned.topic, sent.topic);
    unsigned other_headers = item->mark.id == 0 ? count_other_headers(item, m.envelope) : 0;
    /* The letter's own consumer would name a position again. */
    bool lacks_position = in->is_log && is_at_origin && sent.offset >= 0 && returned.offset < 0;
    /* Some frameworks keep the arguments in the value, and the identity of a task beside it. */
    bool is_other_task =
        item->mark.id == 0 &&
        (conflict(metadata_unpack(item->envelope).properties[STANDARD_CORRELATION_ID],
                  metadata_unpack(m.envelope).properties[STANDARD_CORRELATION_ID]) ||
         ((item->broker_headers || lacks_position) && other_headers > 0));
    return (struct comparison){
        .is_same_topic = is_same_topic || is_at_origin,
        .is_same_consumer = !is_at_origin || !conflict(returned.consumer, sent.consumer),
        .is_same_content = !conflict(item->key, m.key) && !is_other_task &&
                           !has_other_uuid(item, returned.dialect, m.envelope) &&
                           (span_equal(item->payload, m.payload) ||
                            (in->digest_of && in->digest_of(in->ctx, &m) == item->digest)),
        .has_log_position = in->is_log && item->sent_id.n > 0,
        .is_at_first_position =
            is_at_origin && returned.partition == sent.partition && returned.offset == sent.offset,
        .differences = other_headers + !span_equal(item->key, m.key) +
                       (metadata_unpack(item->envelope).flags != metadata_unpack(m.envelope).flags),
        .created_at = m.created_at,
        .position = identifies_record(&sent, m.key, true)
                        ? position_hash(&sent, true) + (uint64_t)sent.partition
                        : 0};
}

/* In a log, equal content must not join two records: the letter would keep its position but take the other record's
 * headers, and a redrive would then send only one of the two. `sender` describes the letter whose send the item names
 * by its id or mark, or is NULL. */
static bool may_be_same_record(const struct source_intake *in, const struct comparison *c,
                               const struct comparison *sender) {
    if (sender)
        return !in->is_log || (c->position != 0 && c->position == sender->position);
    return !c->has_log_position || c->is_at_first_position;
}

/* A kept copy whose job has counted no return. */
static bool may_return_late(const struct engine *e, const struct slot *s) {
    return s && s->is_kept_copy && slot_letter(&e->st, s)->job != 0;
}

static bool existed_before_send(const struct source_item *item, const struct slot *s) {
    const int64_t existed_at = item->enqueued_at > 0 ? item->enqueued_at : item->died_at;
    return existed_at > 0 && existed_at + CLOCK_SKEW_MS < (int64_t)s->updated_at;
}

/* Prefers an open letter to a kept copy. */
static const struct slot *find_by_content(struct engine *e, const struct queue *q,
                                          const struct source_intake *in,
                                          const struct source_item *item,
                                          const struct comparison *sender) {
    const struct slot *best = NULL;
    unsigned fewest = UINT_MAX; /* a consumer that moves the record may change some headers */
    const bool has_open = q->count[STATE_PROCESSING] > q->unsent;
    for (uint64_t i = 0; (has_open || q->not_returned > 0) && fewest > 0 && i < EQUAL_CONTENTS_MAX;
         i++) {
        const struct slot *s = recall(e, q, content_hash(q, item->digest, i));
        if (s == NULL && !has_open)
            break;
        if (!(is_observed(e, s) || may_return_late(e, s)) || existed_before_send(item, s))
            continue;
        const struct comparison c = compare(e, s, in, item);
        const unsigned distance = c.differences + (s->is_kept_copy ? UINT_MAX / 2 : 0);
        if (c.is_same_topic && c.is_same_consumer && c.is_same_content &&
            may_be_same_record(in, &c, sender) && distance < fewest) {
            best = s;
            fewest = distance;
        }
    }
    return best;
}

/* A consumer can write several letters for one record, and does so again if the sent record fails. Finds another letter
 * of the record that was sent together with `first`, which has returned already. */
static const struct slot *find_sibling(struct engine *e, const struct queue *q,
                                       const struct source_intake *in,
                                       const struct source_item *item, const struct slot *first) {
    const struct comparison f = compare(e, first, in, item);
    for (uint64_t i = 0; f.position != 0 && i < EQUAL_CONTENTS_MAX; i++) {
        const struct slot *s = recall(e, q, content_hash(q, item->digest, i));
        if (!s || !(is_observed(e, s) || duplicate_awaits_return(e, s, first)) ||
            slot_letter(&e->st, s)->job != slot_letter(&e->st, first)->job)
            continue;
        const struct comparison c = compare(e, s, in, item);
        if (c.is_same_topic && c.is_same_consumer && c.is_same_content && c.position == f.position)
            return s;
    }
    return NULL;
}

static struct hash128 suspect_hash(const struct engine *e, const struct slot *s) {
    const uint64_t parts[] = {s->id, slot_letter(&e->st, s)->redrive_count, s->deliveries};
    return key_hash(queue_at(&e->st, s->queue)->number | SUSPECT_SALT,
                    span_of(parts, sizeof parts));
}

void identity_append_suspected(struct engine *e, int64_t now, const struct slot *s) {
    append_key(e, &(struct record_topic_key){suspect_hash(e, s), s->id, now + DAY_MS});
}

bool identity_is_suspected(const struct engine *e, const struct slot *s) {
    return find(e, suspect_hash(e, s)) != NULL;
}

/* A retry by the application can change a record's topic, consumer and position, and drop its headers. But if several sent records
 * have the content, their producer repeats it, and only a mark shows that the item stems from one. */
static const struct slot *find_suspect(struct engine *e, const struct queue *q, int64_t now,
                                       const struct source_intake *in,
                                       const struct source_item *item) {
    const bool has_sent = q->count[STATE_PROCESSING] > q->unsent || q->not_returned > 0;
    const struct topic_key *key;
    const struct slot *suspect = NULL, *previous = NULL;
    uint64_t position = 0;
    for (uint64_t i = 0; has_sent && (key = find(e, content_hash(q, item->digest, i))); i++) {
        const struct slot *s = find_slot(e, q, key->image.id);
        const bool is_recent = is_observed(e, s) || (may_return_late(e, s) &&
                                                     now - (int64_t)s->updated_at < SUSPECTED_MS);
        if (!is_recent || s == previous || existed_before_send(item, s))
            continue;
        const struct comparison c = compare(e, s, in, item);
        if (!c.is_same_content)
            continue;
        if (previous && item->mark.id == 0 && (position == 0 || c.position != position))
            return NULL;
        previous = s;
        position = c.position;
        if (!suspect && !identity_is_suspected(e, s))
            suspect = s;
    }
    return suspect;
}

static struct lineage with_returned(struct lineage lineage, const struct slot *s) {
    *(s && s->is_kept_copy ? &lineage.kept_copy : &lineage.letter) = s;
    return lineage;
}

static bool prefetch_candidate(struct engine *e, const struct slot *s) {
    return s == NULL || message_prefetch(e, s, PREFETCH_ALL);
}

/* The letters that identity_trace and identity_lost_origin may read. */
static bool prefetch_candidates(struct engine *e, const struct queue *q,
                                const struct source_item *item) {
    if (item->reason == REASON_NONE)
        return true;
    bool is_cached = prefetch_candidate(e, find_slot(e, q, item->mark.id));
    if (item->sent_id.n > 0) {
        is_cached &= prefetch_candidate(
            e, recall(e, q, stored_id_hash(e, q->number | SENT_ID_SALT, item->sent_id)));
        is_cached &=
            prefetch_candidate(e, recall(e, q, key_hash(q->number | RETURN_SALT, item->sent_id)));
    }
    const bool has_sent = q->count[STATE_PROCESSING] > q->unsent || q->not_returned > 0;
    const struct topic_key *key;
    for (uint64_t i = 0; has_sent && (key = find(e, content_hash(q, item->digest, i))); i++)
        is_cached &= prefetch_candidate(e, find_slot(e, q, key->image.id));
    return is_cached;
}

bool engine_source_prefetch(struct engine *e, struct span name, struct source_intake *in) {
    const struct queue *q = queue_by_name(&e->st, name);
    for (; q && in->prefetched < in->count; in->prefetched++) {
        if (prefetch_candidates(e, q, &in->items[in->prefetched]))
            continue;
        for (size_t n = 1; in->prefetched + n < in->count && prefetch_reaches(e, n); n++)
            (void)prefetch_candidates(e, q, &in->items[in->prefetched + n]);
        return false;
    }
    return true;
}

/* The failure of a duplicate's record belongs to the letter that was sent, if that has no failure yet. `s` may be NULL. */
static const struct slot *sent_letter_of(const struct engine *e, const struct slot *s) {
    const struct slot *sent = NULL;
    return s && duplicate_find_sent(e, s, &sent) &&
                   (s->is_kept_copy ? may_return_late(e, sent) : is_observed(e, sent))
               ? sent
               : s;
}

static struct lineage find_sender(struct engine *e, const struct queue *q,
                                  const struct source_intake *in, const struct source_item *item) {
    const struct slot *by_id =
        item->sent_id.n > 0
            ? recall(e, q, stored_id_hash(e, q->number | SENT_ID_SALT, item->sent_id))
            : NULL;
    const struct slot *s = by_id ? by_id : find_slot(e, q, item->mark.id);
    /* The count applies even if the first letter is gone. */
    struct lineage found = {.redrive_count = item->mark.redrive_count};
    const struct comparison c = s ? compare(e, s, in, item) : (struct comparison){0};
    bool is_marked = s && item->mark.id == s->id && item->mark.created_at == c.created_at;
    if (is_marked && !by_id && !c.is_same_topic)
        return (struct lineage){0}; /* a record of the consumer that inherited the mark */
    if (by_id || is_marked) {
        const struct letter *l = slot_letter(&e->st, s);
        found.parent_id = s->id;
        found.same_record = c.is_same_content && c.has_log_position ? s : NULL;
        if (!is_marked)
            found.redrive_count = l->redrive_count;
        bool is_of_last_send = slot_extra(&e->st, s)->is_outbound &&
                               l->redrive_count == found.redrive_count && c.is_same_consumer;
        if (is_of_last_send && (s->state == STATE_PROCESSING || s->is_kept_copy) &&
            (by_id || c.is_same_content || item->is_incomplete))
            return with_returned(found, s);
        found.suspect = is_of_last_send ? s : NULL;
    }
    /* A repeat of a record that has returned already must not be taken for another letter with its content. */
    const struct slot *equal = NULL;
    if (s ? !c.is_same_consumer : item->mark.id == 0)
        equal = sent_letter_of(e, find_by_content(e, q, in, item, s ? &c : NULL));
    else if (found.same_record && s->state == STATE_DEAD &&
             slot_letter(&e->st, s)->redrive_count == found.redrive_count)
        equal = find_sibling(e, q, in, item, s);
    found.is_by_content = equal != NULL;
    found.is_repeat = equal != NULL && equal->state == STATE_DEAD;
    return with_returned(found, equal);
}

/* True unless the item has failed in the topic that `s` was sent to or first failed in, or in a retry topic that is named after one. */
static bool may_be_later_stage(struct engine *e, const struct slot *s,
                               const struct source_intake *in, const struct source_item *item) {
    struct source_origin returned;
    if (compare(e, s, in, item).is_same_topic || !source_origin_unpack(item->provenance, &returned))
        return false;
    const struct span sent = outbound_topic(e, s), topic = returned.topic;
    if (!text_starts_with(topic, sent))
        return true;
    const struct span suffix = span_of(topic.p + sent.n, topic.n - sent.n);
    return !text_contains(suffix, "retry") && !text_contains(suffix, "RETRY");
}

struct lineage identity_trace(struct engine *e, const struct queue *q, int64_t now,
                              const struct source_intake *in, const struct source_item *item) {
    struct lineage found = find_sender(e, q, in, item);
    if (!found.letter && !found.kept_copy && !found.suspect) {
        found.suspect = find_suspect(e, q, now, in, item);
        found.may_be_later_stage = found.suspect && may_be_later_stage(e, found.suspect, in, item);
    }
    return found;
}
