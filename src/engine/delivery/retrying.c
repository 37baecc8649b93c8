#include "engine/delivery/retrying.h"

#include "diagnosis/differences/differences.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/outcome.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/group_rules.h"
#include "engine/inspect/causes/group_search.h"
#include "engine/inspect/causes/group_versions.h"
#include "engine/inspect/causes/safe_titles.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"
#include "engine/prefetch.h"
#include "engine/store/damage.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/upkeep.h"

#include <string.h>
#include <sys/param.h>

enum {
    RECENT_IDS_MAX = DIFFERENCES_LETTERS_MAX,
    EMPTY_KEEP_MS = 24 * 3600 * 1000, /* for the links in alerts */
    EXPIRE_INTERVAL_MS = 10000,
    TITLE_SAMPLES = 16, /* the first failures of a cause, which show the values that vary */
};

/* -- choosing the cause ------------------------------------------------------------------------ */

/* Makes room for one more cause of the queue, if necessary in place of an empty one. */
static bool admit(struct engine_state *st, const struct queue *q) {
    struct retry_cause *empty = NULL;
    unsigned count = 0;
    for (struct retry_cause *c = NULL; (c = retry_cause_next(st, q, c)); count++)
        if (c->count == 0 && (empty == NULL || c->image.last_seen < empty->image.last_seen))
            empty = c;
    if (count >= LIMIT_QUEUE_RETRY_CAUSES && empty != NULL)
        retry_cause_free(st, empty);
    return count < LIMIT_QUEUE_RETRY_CAUSES || empty != NULL;
}

/* NULL if there is no room. */
static struct retry_cause *need_cause(struct engine *e, struct queue *q,
                                      const struct record_group *image) {
    struct retry_cause *c = retry_cause_by_key(&e->st, image->key);
    return c != NULL || !admit(&e->st, q) ? c : retry_cause_new(&e->st, q, image);
}

static struct retry_cause *need_routed_cause(struct engine *e, struct queue *q,
                                             const struct group_route *route, int64_t now) {
    const struct record_group *model = &route->model->image;
    struct record_group image = {.key = route->key,
                                 .reason = model->reason,
                                 .is_explicit = route->is_mixed,
                                 .state_at = now,
                                 .title = route->title,
                                 .error_class = model->error_class,
                                 .culprit = model->culprit};
    if (route->key != model->key)
        image.rules.split_from = model->key;
    return need_cause(e, q, &image);
}

static struct record_group image_of(struct engine *e, const struct failure_facts *facts,
                                    const struct failure_cause *cause, int64_t now) {
    struct record_group image = {.key = cause->key,
                                 .reason = facts->reason,
                                 .is_explicit = facts->fingerprint.n > 0,
                                 .state_at = now,
                                 .error_class = facts->error_class};
    group_describe(e, cause, &image);
    return image;
}

static struct retry_cause *need_other_causes(struct engine *e, struct queue *q,
                                             const struct failure_facts *facts, int64_t now) {
    const struct failure_facts other = {.queue = facts->queue,
                                        .reason = facts->reason,
                                        .fingerprint = span_str(OTHER_CAUSES_TITLE)};
    group_read_cause(e, other, &e->chosen_cause);
    struct retry_cause *c = retry_cause_by_key(&e->st, e->chosen_cause.key);
    if (c != NULL)
        return c;
    const struct record_group image = image_of(e, &other, &e->chosen_cause, now);
    return retry_cause_new(&e->st, q, &image);
}

/* Hosts are no part of a failure's shape. */
static bool fits_host(const struct retry_cause *c, const struct failure_facts *facts) {
    const struct span host = title_host(c->image.title);
    return host.n == 0 || host_is_in(facts->error, host) || host_is_in(facts->detail, host);
}

/* NULL if there is no room. */
static struct retry_cause *choose_cause(struct engine *e, const struct slot *s,
                                        const struct failure_facts *facts, int64_t now) {
    struct queue *q = queue_at(&e->st, s->queue);
    /* The extensions include the rules for frames. */
    const uint64_t hash = hash64(q->effective.texts.extensions, failure_shape_hash(facts));
    struct retry_cause *c = retry_cause_by_shape(&e->st, hash);
    if (c != NULL && c->image.total >= TITLE_SAMPLES && fits_host(c, facts))
        return c;
    struct failure_cause *cause = &e->chosen_cause;
    group_read_cause(e, *facts, cause);
    const struct group_search_result match = group_search_for_retry(e, now, q, facts, cause);
    c = retry_cause_by_key(&e->st, cause->key);
    struct group_route route;
    if (group_route(e, cause->key, (struct group_subject){.slot = s}, &route)) {
        c = need_routed_cause(e, q, &route, now); /* which may depend on the payload */
        return c != NULL ? c : need_other_causes(e, q, facts, now);
    }
    if (c == NULL) {
        const struct record_group image = image_of(e, facts, cause, now);
        c = need_cause(e, q, &image);
        if (c != NULL)
            safe_titles_note(e, (struct group_subject){.slot = s}, facts, cause);
    } else if (group_widen(e, cause, match, &c->image)) {
        group_keep_texts(&c->image, &c->texts);
    }
    if (c == NULL)
        return need_other_causes(e, q, facts, now);
    retry_cause_add_shape(&e->st, c, hash);
    return c;
}

/* -- noting outcomes --------------------------------------------------------------------------- */

/* The index of the version. A new one takes the place of the oldest. */
static uint8_t need_version(struct retry_cause *c, struct span version) {
    struct record_group *image = &c->image;
    const uint8_t index = group_version_find(image, version);
    if (index != VERSION_NONE || version.n == 0)
        return index;
    if (image->version_count == GROUP_VERSIONS_STORED)
        memmove(image->versions, image->versions + 1,
                --image->version_count * sizeof *image->versions);
    image->versions[image->version_count++] = (struct group_version){.name = version};
    group_keep_texts(image, &c->texts);
    return image->version_count - 1;
}

static void remember_id(struct retry_cause *c, uint64_t id) {
    if (c->recent_ids.n < RECENT_IDS_MAX * sizeof id)
        buf_add(&c->recent_ids, &id, sizeof id);
    else
        memcpy(c->recent_ids.p + c->recent_next * sizeof id, &id, sizeof id);
    c->recent_next = (c->recent_next + 1) % RECENT_IDS_MAX;
}

/* True if it may have been in another queue. */
static bool may_be_foreign(struct engine *e, const struct slot *s) {
    if (slot_letter(&e->st, s) != NULL || !message_prefetch(e, s, PREFETCH_RECORD))
        return true;
    struct record_message m;
    read_message_but(e, s, 0, &e->keys, &m);
    return m.origin.n + m.first_origin.n + m.trail.n > 0;
}

/* Returns the cause, or NULL. */
static struct retry_cause *sort(struct engine *e, const struct slot *s,
                                const struct record_event *failure, enum reason reason) {
    struct failure_facts facts = facts_without_placeholder(facts_of_failure(e, s, failure, reason));
    facts = mask_cause(e, s, error_group_by(e, s, facts));
    /* A letter that was sent to another queue keeps its owner, but a retry cause counts the messages of one queue. */
    const struct queue *q = queue_at(&e->st, s->queue);
    facts.queue = span_of(q->name, q->name_bytes);
    struct retry_cause *c = choose_cause(e, s, &facts, failure->at);
    if (c != NULL && c->queue != s->queue)
        c = NULL;
    if (c != NULL) {
        const struct span version =
            failure->worker_version.n > 0
                ? failure->worker_version
                : read_claim(e, failure->previous, &e->title).worker_version;
        if (c->active_since == 0 ||
            (c->count == 0 && failure->at - c->image.last_seen >= HEALTH_WINDOW_MS))
            c->active_since = failure->at;
        group_count_death(&c->image, failure->at, need_version(c, version));
        c->arrivals += slot_retry_cause(&e->st, s) != c;
        remember_id(c, s->id);
        health_note_cause(e, s, c->image.key);
        c->has_foreign_messages = c->has_foreign_messages || may_be_foreign(e, s);
    }
    if (s->state != STATE_SUCCEEDED)
        slot_set_retry_cause(&e->st, slot_at(&e->st, slot_find(&e->st, s->id)),
                             c != NULL ? c->index : RETRY_UNLISTED);
    return c;
}

void retrying_note_failure(struct engine *e, const struct slot *s,
                           const struct record_event *failure, enum reason reason) {
    if (slot_extra(&e->st, s)->retry_cause != RETRY_NONE)
        sort(e, s, failure, reason);
}

void retrying_note_release(struct engine *e, struct slot *s, const struct record_event *failure,
                           enum reason reason) {
    slot_set_retry_cause(&e->st, s, MAX(slot_extra(&e->st, s)->retry_cause, RETRY_UNSORTED));
    retrying_note_failure(e, s, failure, reason);
}

const struct retry_cause *retrying_note_handled(struct engine *e, const struct slot *s,
                                                const struct record_event *failure) {
    struct retry_cause *c = sort(e, s, failure, REASON_REJECTED);
    if (c != NULL)
        c->has_acked_failures = true;
    return c;
}

void retrying_note_success(struct engine *e, const struct slot *s, int64_t now) {
    struct retry_cause *c = slot_retry_cause(&e->st, s);
    if (c != NULL)
        window_add(&c->recoveries, now, HEALTH_WINDOW_MS, false);
}

/* -- stored failures --------------------------------------------------------------------------- */

/* A record does not say how the consumer ended the attempt. If this guesses wrong, the message's next failure corrects it. */
static enum reason guess_reason(const struct engine *e, const struct slot *s,
                                const struct record_event *failure) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct extra *x = slot_extra(&e->st, s);
    if ((failure->next_at == 0 || q->effective.requeue_delay.kinds != 0) && x->retry_count == 0)
        return REASON_DELIVERY_LIMIT;
    const bool is_expiry = failure->event == EVENT_LEASE_EXPIRED;
    if (!is_expiry && q->effective.counts_requeues && queue_is_declared(q))
        return REASON_REJECTED;
    struct rule rule;
    const struct attempt next = {
        .outcome = is_expiry ? OUTCOME_LEASE_EXPIRED : OUTCOME_FAILED,
        .rule = rules_find(q->rules, failure->error_class, failure->error, &rule) ? &rule : NULL,
        .retry_count = x->retry_count,
        .max_retries = (uint8_t)s->max_retries,
        .deliveries = tries_of(&e->st, s) + (s->state == STATE_PENDING)};
    return outcome_final_reason(&q->effective, &next);
}

static struct record_event read_error(struct engine *e, const struct slot *s) {
    struct record_event failure = {.at = (int64_t)s->updated_at};
    size_t bytes;
    if (slot_extra(&e->st, s)->error)
        read_event(e, slot_extra(&e->st, s)->error, &e->cause, &failure, &bytes);
    return failure;
}

/* The placeholder's cause takes the failure back, so that only the reported error can be failing. */
void retrying_note_late_error(struct engine *e, const struct slot *s) {
    if (slot_extra(&e->st, s)->retry_cause == RETRY_NONE)
        return;
    struct retry_cause *placeholder = slot_retry_cause(&e->st, s);
    const struct record_event failure = read_error(e, s);
    const enum reason reason =
        placeholder != NULL ? placeholder->image.reason : guess_reason(e, s, &failure);
    if (placeholder != NULL)
        window_add(&placeholder->recoveries, failure.at, HEALTH_WINDOW_MS, false);
    const struct retry_cause *c = sort(e, s, &failure, reason);
    if (c != NULL) /* once more, against the placeholder */
        health_note_cause(e, s, c->image.key);
}

static void sort_stored(struct engine *e, const struct slot *s, int64_t now) {
    const struct record_event failure = read_error(e, s);
    if (slot_extra(&e->st, s)->retry_cause == RETRY_UNSORTED)
        health_note_stored(e, s, MAX(now, failure.at));
    sort(e, s, &failure, guess_reason(e, s, &failure));
    controller_note_stored(e, s, now);
}

static void expire_empty(struct engine_state *st, int64_t now) {
    st->retries.expire_at = now + EXPIRE_INTERVAL_MS;
    for (uint32_t i = 0; i < st->retries.item_count; i++) {
        struct retry_cause *c = st->retries.items[i];
        if (c != NULL && c->count == 0 &&
            (c->is_stale || now - c->image.last_seen >= EMPTY_KEEP_MS))
            retry_cause_free(st, c);
    }
}

bool engine_sort_retrying(struct engine *e, int64_t now) {
    struct engine_state *st = &e->st;
    struct retry_causes *all = &st->retries;
    if (now >= all->expire_at || now < all->expire_at - EXPIRE_INTERVAL_MS)
        expire_empty(st, now);
    if (all->unsorted == 0)
        return false;
    struct time_budget budget = engine_budget(e);
    while (all->unsorted > 0 && budget_take(&budget, COST_VISIT)) {
        const uint32_t i = all->sort_cursor % st->slot_count + 1;
        const struct slot *s = slot_at(st, i);
        if (slot_is_unsorted(st, s)) {
            if (!message_may_read(e, s, PREFETCH_VIEW, &budget))
                break;
            sort_stored(e, s, now);
        }
        all->sort_cursor = i;
    }
    return budget.is_spent;
}
