/* Imports exported messages, all of a batch or none: dead letters with their attempt history, and others as pending. */
#include "engine/import.h"
#include "base/le.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/length.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/masking.h"
#include "engine/letters.h"
#include "engine/memory.h"
#include "engine/prefetch.h"
#include "engine/publish/need_queue.h"
#include "engine/redrive/sources/identities.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/queue_records.h"
#include "engine/store/read.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "log/log_prefetch.h"
#include "model/metadata/metadata.h"
#include "model/scope.h"

#include <assert.h>
#include <string.h>

/* -- what is there already ------------------------------------------------------------------- */

/* One that must keep its id. */
static enum imported look(struct engine *e, const struct queue *q, const struct letter_new *items,
                          size_t at) {
    for (size_t i = 0; i < at; i++)
        if (items[i].id == items[at].id)
            return items[i].created_at == items[at].created_at ? IMPORT_KNOWN : IMPORT_ID_TAKEN;
    uint32_t slot = slot_find(&e->st, items[at].id);
    if (!slot)
        return IMPORT_NEW;
    const struct slot *s = slot_at(&e->st, slot);
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    bool is_same = q && s->queue == q->place && m.created_at == items[at].created_at;
    return is_same ? IMPORT_KNOWN : IMPORT_ID_TAKEN;
}

/* True when the message of this id is the letter. Servers count from 1, so that two messages of
 * one id and one millisecond do occur. */
static bool is_letter(struct engine *e, uint64_t id, const struct letter_new *l) {
    uint32_t slot = slot_find(&e->st, id);
    struct record_message m;
    if (!slot || queue_at(&e->st, slot_at(&e->st, slot)->queue)->dropping)
        return false;
    read_message(e, slot_at(&e->st, slot), &e->message, &m);
    return m.created_at == l->created_at &&
           (m.is_emptied ||
            (span_equal(m.payload, l->payload) && span_equal(message_headers(e, &m), l->headers)));
}

/* The id that it had when it was accepted. */
static uint64_t first_id(const struct letter_new *l) {
    return l->origin_id ? l->origin_id : l->id;
}

static bool is_same_letter(const struct letter_new *a, const struct letter_new *b) {
    return first_id(a) == first_id(b) && a->created_at == b->created_at &&
           span_equal(a->payload, b->payload) && span_equal(a->headers, b->headers);
}

/* True when a seek has restored the letter under a new id. A copy that was published to another queue does not count. */
static bool was_restored(struct engine *e, const struct queue *q, uint64_t publish_id,
                         const struct letter_new *l) {
    const uint64_t key = publish_id | RENUMBERED_BY_SEEK;
    uint32_t next = 0;
    for (uint64_t id; q && (id = renumbered_next(&e->st.renumbered, key, l->created_at, &next));) {
        if (!is_letter(e, id, l))
            continue;
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, id));
        struct record_message m;
        read_message_head(e, s, &e->message, &m);
        if ((s->queue == q->place && span_equal(m.origin, l->origin)) ||
            (l->origin.n == 0 && span_equal(m.origin, span_of(q->name, q->name_bytes))))
            return true;
    }
    return false;
}

/* The id under which the server has the letter, in any queue and state, or 0. */
static uint64_t stored_id(struct engine *e, const struct letter_new *l) {
    if (is_letter(e, l->id, l))
        return l->id;
    uint64_t id = first_id(l);
    for (uint32_t next = 0; id != 0 && !is_letter(e, id, l);)
        id = renumbered_next(&e->st.renumbered, first_id(l), l->created_at, &next);
    return id;
}

static bool was_restored_by_any_id(struct engine *e, const struct queue *q,
                                   const struct letter_new *l) {
    return was_restored(e, q, first_id(l), l) || was_restored(e, q, l->publish_id, l);
}

bool engine_import_is_elsewhere(struct engine *e, struct span queue, const struct letter_new *l) {
    const struct queue *q = queue_by_name(&e->st, queue);
    const uint64_t id = was_restored_by_any_id(e, q, l) ? 0 : stored_id(e, l);
    if (id == 0)
        return false;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, id));
    /* A moved letter is in the exports of both its own queue and the dead-letter queue. */
    const struct queue *owner = l->is_pending ? queue_by_name(&e->st, l->source) : NULL;
    const bool belongs = (q && s->queue == q->place) || (owner && s->queue == owner->place) ||
                         span_equal(slot_source(&e->st, s), queue);
    return !belongs || s->state == STATE_DISCARDED;
}

/* One that may get another id. It is known wherever it is, and by whatever id. */
static enum imported look_everywhere(struct engine *e, const struct queue *q,
                                     const struct letter_new *items, size_t at) {
    const struct letter_new *l = &items[at];
    if (stored_id(e, l) != 0 || was_restored_by_any_id(e, q, l))
        return IMPORT_KNOWN;
    bool is_taken = l->is_pending || slot_find(&e->st, l->id) != 0;
    for (size_t i = 0; i < at; i++) {
        if (is_same_letter(&items[i], l))
            return IMPORT_KNOWN;
        is_taken |= items[i].id == l->id;
    }
    return is_taken ? IMPORT_RENUMBERED : IMPORT_NEW;
}

static void prefetch_content(struct engine *e, uint64_t id) {
    (void)engine_prefetch(e, &id, 1, PREFETCH_RECORD | PREFETCH_LARGE_PAYLOAD);
}

/* True if the stored messages that the items will be compared with can be read now. */
static bool prefetch_candidates(struct engine *e, const struct letter_new *items, size_t n) {
    const uint64_t misses = log_prefetch_misses(e->log);
    for (const struct letter_new *l = items; l < items + n; l++) {
        prefetch_content(e, l->id);
        prefetch_content(e, l->origin_id);
        const uint64_t keys[] = {first_id(l), first_id(l) | RENUMBERED_BY_SEEK,
                                 l->publish_id | RENUMBERED_BY_SEEK};
        for (size_t k = 0; k < sizeof keys / sizeof *keys; k++) {
            uint32_t next = 0;
            for (uint64_t id;
                 (id = renumbered_next(&e->st.renumbered, keys[k], l->created_at, &next));)
                prefetch_content(e, id);
        }
        if (log_prefetch_misses(e->log) != misses && !log_prefetch_has_room(e->log))
            break;
    }
    return log_prefetch_misses(e->log) == misses;
}

/* -- one letter ------------------------------------------------------------------------------ */

static bool is_failure(const struct letter_attempt *a) {
    return a->event == EVENT_FAILED || a->event == EVENT_LEASE_EXPIRED;
}

/* Returns the failure that caused the dead-lettering, or NULL. Receives from a dead-letter queue add
 * later failures, so the newest one applies only if none has the letter's error. */
static const struct letter_attempt *fatal_failure(const struct letter_new *l) {
    const struct letter_attempt *newest = NULL;
    for (size_t i = l->attempt_count; i > 0; i--) {
        const struct letter_attempt *a = &l->attempts[i - 1];
        if (is_failure(a) && l->error.n > 0 && span_equal(a->error, l->error) &&
            span_equal(a->error_class, l->error_class))
            return a;
        if (is_failure(a) && !newest)
            newest = a;
        /* A letter that went to a broker still has the error from before. */
        if ((a->event == EVENT_REPLAYED || a->event == EVENT_REDRIVEN) &&
            (newest || l->provenance.n == 0))
            break;
    }
    return newest;
}

/* Makes the live image `m` that of the exported letter. */
static void make_letter(const struct engine *e, const struct letter_new *l,
                        const struct group_choice *choice, enum trigger trigger,
                        struct message_image *m) {
    m->reason = l->reason;
    m->deliveries = l->deliveries;
    m->first_failed_at = l->first_failed_at;
    m->letter = (struct letter_image){.died_at = l->died_at,
                                      .edited_to = l->edited_to,
                                      .group = choice->group,
                                      .version = choice->version};
    image_transition(e, m, trigger);
    image_inherit_redrives(m, l->redrive_count < REDRIVE_COUNT_MOST ? (uint16_t)l->redrive_count
                                                                    : REDRIVE_COUNT_MOST);
}

static bool keeps_own_max_retries(const struct engine *e, const struct letter_new *l) {
    return l->has_own_max_retries && log_allows_format(e->log, OWN_MAX_RETRIES_FORMAT);
}

static struct record_message message_of(const struct engine *e, const struct queue *q,
                                        const struct letter_new *l, uint64_t id,
                                        const struct group_choice *choice) {
    struct record_message m = {
        .id = id,
        .publish_id = l->publish_id,
        .origin_id = id == l->id ? l->origin_id : first_id(l),
        .queue = q->number,
        .how = MESSAGE_IMPORTED,
        .image = {.retry_count = l->retry_count,
                  .max_retries = l->max_retries,
                  .has_own_max_retries = keeps_own_max_retries(e, l),
                  .priority = l->priority,
                  .updated_at = l->died_at,
                  .expires_at = l->ttl_ms ? l->created_at + l->ttl_ms : 0},
        .created_at = l->created_at,
        .ttl_ms = l->ttl_ms,
        .parent_id = l->parent_id,
        .origin = l->origin,
        .headers = l->headers,
        .key = l->key,
        .payload = l->payload,
        .envelope = l->envelope,
        .provenance = l->provenance,
    };
    make_letter(e, l, choice, ON_FAILURE, &m.image);
    return m;
}

static struct record_history history_of(uint64_t id, const struct letter_attempt *a, bool is_error,
                                        uint64_t previous) {
    assert(a);
    return (struct record_history){.id = id,
                                   .is_error = is_error,
                                   .event = {.event = a->event,
                                             .attempt = a->attempt,
                                             .at = a->at,
                                             .next_at = a->next_at,
                                             .previous = previous,
                                             .worker = a->worker,
                                             .worker_version = a->worker_version,
                                             .error_class = a->error_class,
                                             .error = a->error,
                                             .detail = a->detail,
                                             .fingerprint = a->fingerprint}};
}

static size_t lines_bytes(const struct letter_new *l) {
    size_t bytes = 0;
    for (size_t i = 0; i < l->attempt_count; i++) {
        const struct letter_attempt *a = &l->attempts[i];
        bytes += log_record_bytes(STATE_RECORD_BYTES, a->worker.n + a->worker_version.n +
                                                          a->error_class.n + a->error.n +
                                                          a->detail.n + a->fingerprint.n);
        if (a->excuse != EXCUSE_NONE)
            bytes += log_record_bytes(STATE_RECORD_BYTES, strlen(excuse_name(a->excuse)));
    }
    return bytes;
}

/* True if a dead-letter exchange last took the message out of this queue. A redrive in place will not
 * undo that routing, so the import does. */
static bool was_routed_from(const struct queue *q, struct span envelope) {
    struct envelope v;
    struct span vhost, name;
    scope_split(span_of(q->name, q->name_bytes), &vhost, &name);
    return envelope_unpack(envelope, &v) == OK && v.death_count > 0 &&
           span_equal(v.deaths[0].queue, name);
}

/* It precedes the pending messages that are imported after it, even if its first server had higher ids. */
static uint64_t parking_rank(const struct letter_new *l, const struct record_message *m) {
    return first_id(l) < m->id ? first_id(l) : m->id;
}

/* A redrive must follow the order of the original ids, not of the failures or of new ids. With ORDER_PARK
 * a position parks the key, so a letter that did not park it before gets one only when it is resent. */
static void restore_position(const struct queue *q, const struct letter_new *l,
                             struct record_message *m) {
    if (q->effective.base.order != ORDER_PARK && m->key.n > 0)
        set_order(&m->image, q, first_id(l), m->key);
    else if (l->parks_key && m->key.n > 0)
        set_order(&m->image, q, parking_rank(l, m), m->key);
}

/* The failure's own version, else that of its claim. */
static struct span version_of(const struct letter_new *l, const struct letter_attempt *failure) {
    const struct letter_attempt *a = failure;
    while (a->worker_version.n == 0 && a > l->attempts && a[-1].attempt == failure->attempt)
        a--;
    return a->worker_version;
}

/* Appends the letter's cause group in `q`. `source` is the queue that owns the letter, or NULL if `q` does. */
static void append_cause(struct engine *e, int64_t now, const struct queue *q,
                         const struct queue *source, const struct letter_new *l,
                         struct group_choice *ret) {
    const struct letter_attempt *failure = fatal_failure(l);
    const struct queue *owner = source ? source : q;
    struct failure_facts facts = {.queue = span_of(owner->name, owner->name_bytes),
                                  .reason = l->reason};
    struct span version = {0};
    if (failure) {
        facts.error_class = failure->error_class;
        facts.error = failure->error;
        facts.detail = failure->detail;
        facts.fingerprint = failure->fingerprint;
        version = version_of(l, failure);
    }
    struct message_view content = {.queue = facts.queue,
                                   .origin = l->origin,
                                   .headers = l->headers,
                                   .payload = l->payload,
                                   .envelope = l->envelope,
                                   .provenance = l->provenance};
    const struct message_view original = content;
    facts = mask_cause_of_new(e, original, error_group_by_content(e, &content, facts));
    group_choose_for(e, now, q, &facts, (struct group_subject){.view = &original}, version, !source,
                     ret);
    group_append(e, ret);
}

static void append_attempts(struct engine *e, const struct letter_new *l, uint64_t id) {
    const struct letter_attempt *failure = fatal_failure(l);
    uint64_t previous = 0;
    for (size_t i = 0; i < l->attempt_count; i++) {
        const struct letter_attempt *a = &l->attempts[i];
        struct record_history line = history_of(id, a, a == failure, previous);
        if (a->excuse != EXCUSE_NONE && is_failure(a)) {
            const struct record_history mark = {.id = id,
                                                .event = excuse_line(&line.event, a->excuse)};
            append_history(e, &mark, &line.event.previous);
        }
        append_history(e, &line, &previous);
    }
}

static void append_letter(struct engine *e, int64_t now, const struct queue *q,
                          const struct letter_new *l, uint64_t id) {
    struct group_choice choice;
    append_cause(e, now, q, NULL, l, &choice);
    struct record_message m = message_of(e, q, l, id, &choice);
    if (was_routed_from(q, m.envelope))
        restore_publishing(e, &m, (struct span){0});
    restore_position(q, l, &m);
    append_message(e, &m);
    identity_append_imported(e, now, q, &m);
    append_attempts(e, l, id);
}

/* -- one pending message --------------------------------------------------------------------- */

/* Makes `m` a dead letter that waits in the dead-letter queue `q`, which owns it if its source is gone. The exported
 * time to live and max_retries are those of the source. */
static void restore_death(struct engine *e, int64_t now, const struct queue *q,
                          const struct letter_new *l, struct record_message *m) {
    const struct queue *source = queue_by_name(&e->st, l->source);
    struct group_choice choice;
    append_cause(e, now, q, source, l, &choice);
    make_letter(e, l, &choice, ON_ADOPT, &m->image);
    m->image.letter.deliveries_before = l->deliveries;
    struct message_image position = {0};
    if (source && l->parks_key)
        set_order(&position, source, parking_rank(l, m), m->key);
    if (source)
        m->source = (struct source_image){.queue = source->number,
                                          .order_key = position.order_key,
                                          .order_rank = position.order_rank,
                                          .ttl_ms = l->ttl_ms,
                                          .max_retries = l->max_retries,
                                          .has_own_max_retries = keeps_own_max_retries(e, l),
                                          .priority = l->priority};
}

/* The new id keeps the order of the file, and makes the leases of the original stale. The idempotency key keeps the
 * message known to a repeated import even if the queue does not retain succeeded messages. */
static void append_pending(struct engine *e, int64_t now, const struct queue *q,
                           const struct letter_new *l) {
    bool has_died = l->source.n > 0;
    const struct message_new copy = {.payload = l->payload,
                                     .headers = l->headers,
                                     .key = l->key,
                                     .envelope = l->envelope,
                                     .max_retries = has_died ? 0 : l->max_retries,
                                     .priority = l->priority,
                                     .delay_ms = l->available_at > now ? l->available_at - now : 0,
                                     .ttl_ms = has_died ? -1 : l->ttl_ms};
    struct record_message m;
    message_for(e, q, now, &copy, &m);
    m.image.has_own_max_retries = !has_died && keeps_own_max_retries(e, l);
    m.created_at = l->created_at;
    m.origin_id = first_id(l);
    m.origin = l->origin;
    m.provenance = l->provenance;
    uint8_t key[1 + sizeof m.id] = {0xff}; /* not UTF-8, unlike the keys of clients */
    le_put64(key + 1, m.id);
    m.idempotency_hash = key_hash(q->number, span_of(key, sizeof key));
    m.idempotency_until = now + q->effective.base.idempotency_window_ms;
    if (has_died)
        restore_death(e, now, q, l, &m);
    append_message(e, &m);
    append_attempts(e, l, m.id);
}

/* -- a batch --------------------------------------------------------------------------------- */

static bool lands(enum imported result) {
    return result == IMPORT_NEW || result == IMPORT_RENUMBERED;
}

static size_t bytes_of(const struct letter_new *items, size_t n, const enum imported *results) {
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        const struct letter_new *l = &items[i];
        size_t envelope_max = 2 * l->envelope.n; /* restore_publishing repeats a part of it */
        if (lands(results[i]))
            bytes += log_record_bytes(STATE_RECORD_BYTES, l->origin.n + l->headers.n + l->key.n +
                                                              l->provenance.n + l->payload.n +
                                                              envelope_max) +
                     (l->is_pending && l->source.n == 0
                          ? 0
                          : lines_bytes(l) + log_record_bytes(GROUP_ROOM, 0) + topic_key_bytes());
    }
    return bytes;
}

static bool fits_queue(const struct queue *q, const struct letter_new *items, size_t n,
                       const enum imported *results) {
    uint64_t count = 0, bytes = 0;
    for (size_t i = 0; i < n; i++)
        if (items[i].is_pending && lands(results[i])) {
            count++;
            bytes += items[i].payload.n;
        }
    return !q || count == 0 || intake_of(q, count, bytes) == INTAKE_TAKES;
}

/* New ids are above all that the others of the batch keep. */
static void append_letters(struct engine *e, int64_t now, const struct queue *q,
                           const struct letter_new *items, size_t n, const enum imported *results) {
    uint64_t next = e->st.next_id;
    for (size_t i = 0; i < n; i++)
        if (results[i] == IMPORT_NEW && items[i].id >= next)
            next = items[i].id + 1;
    for (size_t i = 0; i < n; i++)
        if (lands(results[i]) && !items[i].is_pending)
            append_letter(e, now, q, &items[i],
                          results[i] == IMPORT_RENUMBERED ? next++ : items[i].id);
    for (size_t i = 0; i < n; i++)
        if (lands(results[i]) && items[i].is_pending)
            append_pending(e, now, q, &items[i]);
}

enum err engine_import(struct engine *e, int64_t now, struct span queue,
                       const struct letter_new *items, size_t n, bool dry_run,
                       const struct act *act, enum imported *ret_results) {
    assert(n > 0 && n <= LIMIT_BATCH);
    if (!prefetch_candidates(e, items, n))
        return ERR_UNCACHED;
    struct queue *q = queue_by_name(&e->st, queue);
    uint64_t count = 0;
    bool is_taken = false, has_pending = false;
    for (size_t i = 0; i < n; i++) {
        assert(items[i].id > 0 && items[i].id <= LIMIT_IMPORT_ID);
        assert(items[i].attempt_count <= LIMIT_IMPORT_ATTEMPTS);
        ret_results[i] =
            items[i].may_be_renumbered ? look_everywhere(e, q, items, i) : look(e, q, items, i);
        count += lands(ret_results[i]);
        has_pending |= items[i].is_pending;
        is_taken |= ret_results[i] == IMPORT_ID_TAKEN;
    }
    if (is_taken)
        return ERR_INVALID;
    struct act who = act_cut(act);
    const struct audit_entry entry = {
        .at = now,
        .action = AUDIT_IMPORT,
        .count = count,
        .queue = queue,
        .actor = who.actor,
        .reason = who.reason,
        .result = span_str(has_pending ? "imported in their states" : "landed as dead letters")};
    size_t bytes = bytes_of(items, n, ret_results) + audit_bytes(&entry);
    if (bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes))
        return ERR_DISK_FULL;
    if (count > 0 && engine_memory_is_full(e))
        return ERR_MEMORY_FULL;
    if (!fits_queue(q, items, n, ret_results))
        return ERR_QUEUE_FULL;
    if (count == 0)
        return OK;
    if (dry_run)
        return q ? OK : check_new_queue(e, queue);
    enum err err = need_queue(e, now, queue, LOG_USE_ACCEPT, &q);
    if (err != OK)
        return err;
    log_frame_begin(e->log, bytes);
    append_letters(e, now, q, items, n, ret_results);
    append_audit(e, &entry);
    log_frame_end(e->log);
    if (has_pending)
        (void)relieve(e, now);
    return OK;
}
