#include "engine/inspect/masking.h"

#include "base/json_member.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/group_search.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/mask_scope.h"
#include "engine/masking.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/schemas.h"
#include "engine/sources.h"
#include "engine/store/append.h"
#include "engine/store/damage.h"
#include "engine/store/prefetch.h"
#include "engine/store/queue_records.h"
#include "engine/store/read.h"
#include "model/content/mask_request.h"
#include "model/content/path.h"
#include "model/dialect/mapping.h"
#include "model/metadata/envelope.h"
#include "model/policy/alert.h"
#include "wire/amqp1/native.h"

#include <assert.h>
#include <stdlib.h>

static_assert(MASK_PAYLOAD_BYTES <= LIMIT_PAYLOAD_AT_ONCE, "an unread payload is never parsed");

enum {
    MASKS_MAX = 64,                       /* with more different masks, everything is hidden */
    RETITLE_BYTES_MAX = 16 * 1024 * 1024, /* of letters read for one change of a mask */
};

/* -- compiling the masks of several queues ------------------------------------------------------- */

struct collection {
    const struct engine *engine;
    struct mask mask;
    const struct json *added[MASKS_MAX];
    size_t count;
};

static void hide_mapped_errors(struct mask *mask, const struct json *options) {
    const struct dialect_mapping mapping = dialect_mapping_read(options);
    for (size_t field = DIALECT_ERROR_CLASS; field <= DIALECT_TRACE; field++) {
        if (mapping.headers[field].n > 0)
            mask_add_error_header(mask, mapping.headers[field]);
        mask->has_errors_in_payload |= mapping.paths[field].n > 0;
    }
}

static bool add_mapped_errors(void *ctx, struct span queue) {
    struct collection *c = ctx;
    if (queue.n == 0)
        return true;
    struct source_view source;
    if (engine_source(c->engine, queue, &source))
        hide_mapped_errors(&c->mask, json_get(source.definition, "options"));
    hide_mapped_errors(&c->mask, queue_error_mapping(queue_by_name(&c->engine->st, queue)));
    return true;
}

/* False once everything is hidden. */
static bool collect(void *ctx, struct span queue) {
    struct collection *c = ctx;
    const struct json *entries = queue_mask(c->engine, queue);
    if (entries == NULL || c->count == MASKS_MAX)
        return c->count < MASKS_MAX;
    for (size_t i = 0; i < c->count; i++)
        if (c->added[i] == entries || mask_includes(c->added[i], entries))
            return true;
    c->added[c->count++] = entries;
    mask_add(&c->mask, entries);
    if (c->count == MASKS_MAX) {
        mask_add_entry(&c->mask, span_str("payload"));
        mask_add_entry(&c->mask, span_str("header.*"));
        mask_add_entry(&c->mask, span_str(MASK_ERROR));
        mask_add_entry(&c->mask, span_str(MASK_RESULT));
    }
    return true;
}

static bool has_masks(const struct engine *e) {
    return e->st.topology.has_had_masks;
}

/* A mapping matters whichever of the message's queues has the entry `error`. */
static struct mask finish_mask(struct collection *c, const struct message_view *m) {
    if (c->mask.hides_errors)
        (void)mask_queues_each(c->engine, m, add_mapped_errors, c);
    /* The paths of the origin's mask do not lead into an application's own wrapper. */
    const struct queue *q =
        c->mask.payload.count > 0 ? queue_by_name(&c->engine->st, m->queue) : NULL;
    if (json_get(queue_error_mapping(q), "unwrap") != NULL)
        mask_add_entry(&c->mask, span_str("payload"));
    /* Neither do they lead into the text of an outbox row, which also has the headers. */
    struct source_origin origin;
    if (c->mask.payload.count + c->mask.headers.count > 0 &&
        source_origin_unpack(m->provenance, &origin) && origin.is_unparsed)
        mask_add_entry(&c->mask, span_str("payload"));
    return c->mask;
}

struct mask mask_of_mapped_errors(const struct engine *e, const struct message_view *m) {
    struct collection c = {.engine = e};
    (void)mask_queues_each(e, m, add_mapped_errors, &c);
    return c.mask;
}

struct mask mask_compile(const struct engine *e, const struct message_view *m) {
    const bool is_alert = span_equal_str(m->queue, ALERTS_QUEUE);
    if (!has_masks(e) && !is_alert)
        return (struct mask){0};
    struct collection c = {.engine = e};
    if (is_alert) /* releases up to 0.11 stored the receiver's URL */
        mask_add_entry(&c.mask, span_str("header.url"));
    (void)mask_queues_each(e, m, collect, &c);
    return finish_mask(&c, m);
}

struct mask mask_compile_for_cause(const struct engine *e, const struct message_view *m) {
    if (!has_masks(e))
        return (struct mask){0};
    struct collection c = {.engine = e};
    if (mask_queues_each(e, m, collect, &c))
        (void)mask_destinations_each(e, m->queue, collect, &c);
    return finish_mask(&c, m);
}

/* Releases the mask. */
static void read_masked(struct engine *e, struct message_reader *r, struct message_view *m,
                        struct mask mask) {
    if (mask.payload.count > 0 && m->decoded == NULL)
        engine_decode(e, m);
    reader_open(r, m, &mask);
    mask_release(&mask);
}

/* Uses none of the engine's buffers for messages, in which the caller may hold a view. */
static struct message_view read_view(struct engine *e, const struct slot *s, size_t payload_max,
                                     struct buf *storage) {
    struct record_message stored;
    read_message_but(e, s, payload_max, storage, &stored);
    return mask_view_of(e, s, &stored);
}

/* Afterwards, only the reader's `quotes` may be used. Without a mask, the payload is not read. */
static void read_hidden_values(struct engine *e, const struct slot *s, bool is_for_cause,
                               struct message_reader *r) {
    struct buf storage = {.max = SIZE_MAX};
    struct message_view m = read_view(e, s, 0, &storage);
    struct mask mask = is_for_cause ? mask_compile_for_cause(e, &m) : mask_compile(e, &m);
    if (mask.payload.count > 0)
        m = read_view(e, s, MASK_PAYLOAD_BYTES, &storage);
    read_masked(e, r, &m, mask);
    buf_release(&storage);
}

/* -- messages ------------------------------------------------------------------------------------ */

/* The reader drops the native part of an envelope, which it cannot parse. This puts back its sections other than the
 * application properties, such as the subject, unless they quote a hidden value. */
static void restore_native(struct engine *e, struct span original, struct message_view *m) {
    struct envelope v;
    if (envelope_unpack(original, &v) != OK || v.native.n == 0)
        return;
    const struct span native = v.native;
    const struct span removed = amqp1_native_read(native).application_properties.encoded;
    if (envelope_unpack(m->envelope, &v) != OK || v.native.n > 0)
        return;
    static const uint8_t empty_map[] = {0xc1, 1, 0};
    struct buf kept = {.max = SIZE_MAX};
    const size_t start = removed.n > 0 ? (size_t)(removed.p - native.p) : native.n;
    buf_add(&kept, native.p, start);
    buf_add(&kept, empty_map, removed.n > 0 ? sizeof empty_map : 0);
    buf_add(&kept, native.p + start + removed.n, native.n - start - removed.n);
    v.native = buf_span(&kept);
    if (!e->reader.quotes.is_unread && !redactor_finds(&e->reader.quotes.hidden, v.native)) {
        buf_clear(&e->masked.envelope);
        envelope_pack(&e->masked.envelope, &v);
        m->envelope = buf_span(&e->masked.envelope);
    }
    buf_release(&kept);
}

void engine_mask(struct engine *e, struct message_view *m) {
    const struct span envelope = m->envelope;
    const struct mask mask = mask_compile(e, m);
    if (mask.hides_results && m->result.kind == RESULT_STORED)
        m->result = (struct job_result){.kind = RESULT_MASKED};
    read_masked(e, &e->reader, m, mask);
    if (m->envelope.p != envelope.p)
        restore_native(e, envelope, m);
}

void engine_unwrap(struct engine *e, struct message_view *m) {
    reader_unwrap(&e->reader, m);
}

size_t engine_mask_sample(const struct engine *e, struct span queue, uint64_t *ret_ids,
                          size_t max) {
    const struct queue *q = queue_by_name(&e->st, queue);
    uint32_t heads[SET_COUNT] = {0};
    for (enum set set = 0; q != NULL && set < SET_COUNT; set++)
        heads[set] = set_before(&e->st, q, set, LINES - 1, LIMIT_ID);
    for (size_t n = 0; n < max; n++) {
        const struct slot *newest = NULL;
        for (enum set set = 0; set < SET_COUNT; set++)
            if (heads[set] != 0 && (newest == NULL || slot_at(&e->st, heads[set])->id > newest->id))
                newest = slot_at(&e->st, heads[set]);
        if (newest == NULL)
            return n;
        ret_ids[n] = newest->id;
        heads[slot_set(newest)] = set_before(&e->st, q, slot_set(newest), slot_line(newest),
                                             slot_arrival(&e->st, newest));
    }
    return max;
}

static bool is_no_match(void *ctx, enum path_visit visit, const struct json *value) {
    (void)ctx;
    (void)value;
    return visit != PATH_VISIT_MATCH;
}

static bool selects_value(const struct path *p, struct message_reader *r) {
    bool is_match = p->root == PATH_HEADER && !path_each(p, reader_headers(r), is_no_match, NULL);
    for (size_t i = 0; p->root == PATH_PAYLOAD && i < reader_content(r)->count; i++)
        is_match |= !path_each(p, reader_content(r)->layers[i].root, is_no_match, NULL);
    return is_match;
}

bool engine_mask_entry_matches(struct engine *e, struct span entry, struct message_view m) {
    const char *error;
    struct path *p = path_parse(entry, &error);
    if (p == NULL || p->count == 0) {
        free(p);
        return true;
    }
    engine_decode(e, &m);
    reader_open(&e->reader, &m, &(struct mask){0});
    struct path *trimmed = path_trim(p);
    const bool is_match =
        selects_value(p, &e->reader) || (trimmed != NULL && selects_value(trimmed, &e->reader));
    free(trimmed);
    free(p);
    return is_match;
}

void mask_history_line(struct engine *e, const struct slot *s, struct masked_history *h,
                       struct history_entry *line) {
    /* The texts of other lines are the server's or a person's. */
    const bool is_failure = line->event == EVENT_FAILED || line->event == EVENT_RELEASED ||
                            line->event == EVENT_WITHDRAWN || line->event == EVENT_EXPIRED ||
                            line->event == EVENT_LEASE_EXPIRED;
    if (!has_masks(e) || !is_failure)
        return;
    if (!h->is_read)
        read_hidden_values(e, s, false, &h->reader);
    h->is_read = true;
    (void)quotes_hide_in_failure(&h->reader.quotes,
                                 (struct failure_texts){&line->error_class, &line->error,
                                                        &line->detail, &line->fingerprint, false});
}

/* -- jobs and audit entries ---------------------------------------------------------------------- */

static bool collect_group(struct collection *c, const struct group *g) {
    const struct queue *q = queue_at(&c->engine->st, g->queue);
    return collect(c, span_of(q->name, q->name_bytes)) && collect(c, g->image.source);
}

/* Only a message knows the masks that were copied with it. NULL if the queue is empty. */
static const struct slot *first_message(struct engine *e, struct span queue) {
    uint64_t id;
    size_t n = 0;
    if (queue.n > 0)
        engine_list(e, queue, &(struct list){.state = -1, .limit = 1}, &id, &n);
    return n > 0 ? slot_at(&e->st, slot_find(&e->st, id)) : NULL;
}

bool engine_prefetch_masks(struct engine *e, struct span queue) {
    const struct slot *s = has_masks(e) ? first_message(e, queue) : NULL;
    return s == NULL || message_prefetch(e, s, PREFETCH_RECORD);
}

/* Adds the masks of a queue and of the queues that its dead letters came from; without a name, those of all dead letters. */
static void collect_letters(struct engine *e, struct collection *c, struct span queue) {
    for (uint32_t i = 1; queue.n == 0 && i <= e->st.group_count; i++)
        if (e->st.groups[i] && e->st.groups[i]->position && !collect_group(c, e->st.groups[i]))
            return;
    const struct queue *q = queue.n > 0 ? queue_by_name(&e->st, queue) : NULL;
    if (q == NULL || !mask_queues_each(e, &(struct message_view){.queue = queue}, collect, c))
        return;
    for (uint32_t i = q->first_group; i != 0; i = group_at(&e->st, i)->next_of_queue)
        (void)collect_group(c, group_at(&e->st, i));
    const struct slot *s = first_message(e, queue);
    if (s == NULL)
        return;
    struct buf storage = {.max = SIZE_MAX};
    const struct message_view m = read_view(e, s, 0, &storage);
    (void)mask_queues_each(e, &m, collect, c);
    buf_release(&storage);
}

/* Releases the collection. */
static void mask_request(struct engine *e, struct collection *c, struct span *filter,
                         struct span *patch) {
    buf_clear(&e->masked.filter);
    buf_clear(&e->masked.patch);
    if (mask_filter(&c->mask, *filter, &e->masked.filter))
        *filter = buf_span(&e->masked.filter);
    if (patch != NULL && mask_patch(&c->mask, *patch, &e->masked.patch))
        *patch = buf_span(&e->masked.patch);
    mask_release(&c->mask);
}

void mask_job(struct engine *e, struct job_view *job) {
    if (!has_masks(e) || job->filter.n + job->patch.n == 0)
        return;
    struct collection c = {.engine = e};
    collect_letters(e, &c, job->queue);
    (void)collect(&c, job->to);
    mask_request(e, &c, &job->filter, &job->patch);
}

void mask_audit_entry(struct engine *e, struct audit_entry *entry) {
    if (!has_masks(e) || entry->scope.n == 0 || !memchr(entry->scope.p, ':', entry->scope.n))
        return; /* the scope is no filter */
    struct collection c = {.engine = e};
    collect_letters(e, &c, entry->queue);
    for (struct span rest = entry->related, queue; audit_related_next(&rest, &queue);)
        (void)collect(&c, queue);
    mask_request(e, &c, &entry->scope, NULL);
}

/* -- causes -------------------------------------------------------------------------------------- */

static bool may_quote(const struct engine *e, const struct failure_facts *facts) {
    return has_masks(e) &&
           facts->error_class.n + facts->error.n + facts->detail.n + facts->fingerprint.n > 0;
}

/* Frames are hashed from the original stack trace, because a value may be the name of a function. */
static struct failure_facts hide_in_facts(struct engine *e, struct failure_facts facts) {
    struct span detail = facts.detail;
    (void)quotes_hide_in_failure(&e->masked.cause.quotes,
                                 (struct failure_texts){&facts.error_class, &facts.error, &detail,
                                                        &facts.fingerprint, true});
    if (detail.p != facts.detail.p)
        facts.masked_detail = detail;
    facts.masked_values = &e->masked.cause.quotes.hidden;
    return facts;
}

void mask_for_cause(struct engine *e, struct message_view *m) {
    read_masked(e, &e->reader, m, mask_compile_for_cause(e, m));
}

struct failure_facts mask_cause(struct engine *e, const struct slot *s,
                                struct failure_facts facts) {
    if (!may_quote(e, &facts))
        return facts;
    read_hidden_values(e, s, true, &e->masked.cause);
    return hide_in_facts(e, facts);
}

struct failure_facts mask_cause_of_new(struct engine *e, struct message_view m,
                                       struct failure_facts facts) {
    if (!may_quote(e, &facts))
        return facts;
    read_masked(e, &e->masked.cause, &m, mask_compile_for_cause(e, &m));
    return hide_in_facts(e, facts);
}

static bool is_other_queue(void *q, struct span name) {
    const struct queue *queue = q;
    return !span_equal(name, span_of(queue->name, queue->name_bytes));
}

/* A letter of the group, or else of its cause in another queue. NULL if there is none. */
static const struct slot *any_letter(const struct engine_state *st, const struct group *g) {
    uint32_t first = letters_first(st, g->dead.count > 0 ? &g->dead : &g->moved);
    for (const struct group *part = NULL;
         first == 0 && (part = cause_next_in(st, g->image.key, NULL, part));)
        first = letters_first(st, part->dead.count > 0 ? &part->dead : &part->moved);
    return first != 0 ? slot_at(st, letter_at(st, first)->slot) : NULL;
}

/* True if letters of the group may have been in `q`, or be copies of its messages. */
static bool may_have_passed_on(const struct engine *e, const struct queue *q,
                               const struct group *g) {
    return q->ledger.moved_out > 0 || q->effective.forward_to.n > 0 ||
           queue_at(&e->st, g->queue)->effective.is_error_queue;
}

/* True if the mask of `q` applies to the group, judged by one of its letters, which may be NULL. */
static bool is_group_under(struct engine *e, const struct group *g, const struct slot *letter,
                           const struct queue *q) {
    if (cause_next_in(&e->st, g->image.key, q, NULL) != NULL ||
        span_equal(g->image.source, span_of(q->name, q->name_bytes)))
        return true;
    for (const struct group *part = NULL;
         (part = cause_next_in(&e->st, g->image.key, NULL, part));) {
        const struct queue *stored_in = queue_at(&e->st, part->queue);
        const struct message_view any = {.queue = span_of(stored_in->name, stored_in->name_bytes)};
        if (stored_in->allow_from &&
            !mask_queues_each(e, &any, is_other_queue, (void *)(uintptr_t)q))
            return true;
    }
    if (letter == NULL || !may_have_passed_on(e, q, g))
        return false;
    const struct message_view m = read_view(e, letter, 0, &e->message);
    return !mask_queues_each(e, &m, is_other_queue, (void *)(uintptr_t)q);
}

static struct span class_or_placeholder(struct span error_class) {
    return quotes_is_class_name(error_class) ? error_class : span_str(MASK_PLACEHOLDER);
}

/* Without a letter, the values that the title may quote are unknown. */
static enum err retitle(struct engine *e, const struct group *g, const struct slot *letter) {
    struct record_group image = g->image;
    struct failure_facts facts = {.error_class = class_or_placeholder(image.error_class),
                                  .error = span_str(MASK_PLACEHOLDER)};
    struct record_event failure;
    if (letter != NULL)
        facts = mask_cause(e, letter, error_group_by(e, letter, letter_facts(e, letter, &failure)));
    struct failure_cause cause;
    group_read_cause(e, facts, &cause);
    cause_title(&cause, image.total > 1, &e->title);
    image.group = g->number;
    image.title = buf_span(&e->title);
    image.error_class = facts.error_class;
    if (letter != NULL && image.culprit.n > 0)
        image.culprit = cause.culprit;
    if (span_equal(image.title, g->image.title) && span_equal(image.culprit, g->image.culprit) &&
        span_equal(image.error_class, g->image.error_class))
        return OK;
    if (!log_has_room(e->log, LOG_USE_CLAIM, group_bytes(&image)))
        return ERR_DISK_FULL;
    emit_group(e, &image);
    return OK;
}

static bool has_fixed_title(const struct group *g) {
    return span_equal_str(g->image.title, reason_name(g->image.reason)) ||
           span_equal_str(g->image.title, OTHER_CAUSES_TITLE);
}

bool mask_grows_by_allow_from(const struct engine *e, const struct queue *q,
                              const struct policy_texts *texts) {
    if (q == NULL || !has_masks(e) || texts->allow_from.n == 0)
        return false;
    struct json *extensions = json_parse_stored(texts->extensions);
    struct json *names = json_parse_stored(texts->allow_from);
    const bool is_error_queue =
        q->effective.is_error_queue || member_is_true(extensions, "error_queue");
    const bool had_masks = q->effective.is_error_queue && q->allow_from != NULL;
    bool grows = false;
    for (size_t i = 0; is_error_queue && !grows && i < json_count(names); i++) {
        const struct span name = json_string(json_at(names, i));
        grows = queue_mask(e, name) != NULL && !(had_masks && queue_admits(q, name));
    }
    json_free(names);
    json_free(extensions);
    return grows;
}

bool mask_prefetch_causes(struct engine *e, const struct queue *q) {
    bool is_cached = true;
    size_t bytes = 0;
    for (uint32_t i = 1; i <= e->st.group_count && bytes <= RETITLE_BYTES_MAX; i++) {
        const struct group *g = e->st.groups[i];
        const struct slot *letter = g && g->position ? any_letter(&e->st, g) : NULL;
        if (letter && (may_have_passed_on(e, q, g) || is_group_under(e, g, NULL, q))) {
            is_cached &= message_prefetch(e, letter, PREFETCH_ALL);
            bytes += letter->payload_bytes;
        }
    }
    return is_cached;
}

/* The mask of `q` also applies to messages that have left it, and to the causes of the queues whose dead letters it receives. */
static void invalidate_retry_causes(struct engine *e, const struct queue *q) {
    retry_causes_invalidate(&e->st, q);
    for (struct retry_cause *c = NULL; (c = retry_cause_next(&e->st, NULL, c));) {
        const struct queue *home = queue_at(&e->st, c->queue);
        if (c->has_foreign_messages ||
            !mask_destinations_each(e, span_of(home->name, home->name_bytes), is_other_queue,
                                    (void *)(uintptr_t)q))
            retry_cause_invalidate(&e->st, c);
    }
}

enum err mask_stored_causes(struct engine *e, const struct queue *q) {
    enum err err = OK;
    size_t read_bytes = 0;
    invalidate_retry_causes(e, q);
    for (uint32_t i = 1; i <= e->st.group_count && err == OK; i++) {
        const struct group *g = e->st.groups[i];
        if (g == NULL || g->position == 0 || has_fixed_title(g))
            continue;
        const struct slot *letter = any_letter(&e->st, g);
        if (!is_group_under(e, g, letter, q))
            continue;
        read_bytes += letter ? letter->payload_bytes : 0;
        err = retitle(e, g, read_bytes <= RETITLE_BYTES_MAX ? letter : NULL);
    }
    if (err != OK || quotes_is_class_name(q->breaker_cause))
        return err;
    if (!log_has_room(e->log, LOG_USE_CLAIM, queue_room(q)))
        return ERR_DISK_FULL;
    struct record_queue image = queue_image(q);
    image.breaker_cause = span_str(MASK_PLACEHOLDER);
    emit_queue(e, &image);
    return OK;
}
