#include "engine/inspect/causes/groups.h"

#include "base/clock.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/inspect/causes/group_quota.h"
#include "engine/inspect/causes/group_rules.h"
#include "engine/inspect/causes/group_search.h"
#include "engine/inspect/causes/group_versions.h"
#include "engine/inspect/causes/safe_titles.h"
#include "engine/store/append.h"
#include "engine/store/cause_status.h"
#include "engine/store/damage.h"
#include "engine/store/space.h"
#include "model/content/placeholder.h"

#include <sys/param.h>

enum { RECURRENCE_QUIET_MS = 24 * 3600 * 1000 };

static void begin_group(struct engine *e, int64_t now, const struct queue *q,
                        const struct failure_facts *facts, uint64_t key, struct group_choice *c) {
    c->image = (struct record_group){
        .group = e->st.next_group,
        .queue = q->number,
        .key = key,
        .reason = facts->reason,
        .is_explicit = facts->fingerprint.n > 0,
        .state_at = now,
        .error_class = facts->error_class,
    };
    if (!span_equal(facts->queue, span_of(q->name, q->name_bytes)))
        c->image.source = facts->queue;
    const struct group *primary = cause_primary(&e->st, key);
    if (primary && c->image.source.n == 0) /* the new group becomes the primary one */
        c->image.rules = primary->image.rules;
    c->is_written = true;
}

void group_set_state(struct record_group *image, enum group_state state, int64_t now) {
    image->state = state;
    image->state_at = now;
    image->acknowledged_ms = 0;
}

/* A cause whose letters a consumer or a policy removes has not been fixed. After a restart, it is unknown who has emptied a cause. */
static bool recurs(const struct engine *e, int64_t now, const struct record_group *image) {
    if (image->total == 0 && image->moved_in_seq == 0)
        return false;
    if (image->state == GROUP_RESOLVED)
        return true;
    const struct group *cause = cause_primary(&e->st, image->key);
    return cause_is_empty(&e->st, image->key) && !group_is_acknowledged(&e->st, cause, now) &&
           (cause == NULL || cause->last_departure != DEPARTURE_AUTOMATIC ||
            now - image->last_seen >= RECURRENCE_QUIET_MS);
}

/* Reopens a resolved group for a new letter. The alert waits for a failure on a current version. True if the image changed. */
static bool reopen(const struct engine *e, int64_t now, const struct queue *q, struct span version,
                   struct record_group *image) {
    const bool regresses = recurs(e, now, image);
    const struct group *g = group_by_number(&e->st, image->group);
    const bool ends_acknowledgement =
        image->state == GROUP_ACKNOWLEDGED && cause_was_cleared(&e->st, g);
    if (ends_acknowledgement) /* before its queue's review has done so */
        group_set_state(image, GROUP_OPEN, now);
    if (!regresses && image->announce_at != TIME_NEVER)
        return ends_acknowledgement;
    const bool is_superseded = group_version_is_superseded(q, now, image, version);
    image->announce_at = is_superseded ? TIME_NEVER : now;
    if (regresses) {
        group_set_state(image, GROUP_OPEN, now);
        image->regressed_at = now;
        image->quiet_ms = now > image->last_seen ? now - image->last_seen : 0;
    }
    return regresses || ends_acknowledgement || !is_superseded;
}

/* An upgraded group (letter_upgrade.h) has a key that was derived from the name of its dead-letter
 * queue. That queue's own letters then take the next key. */
static struct group *find_group(const struct engine *e, const struct queue *q, struct span owner,
                                uint64_t *key) {
    struct group *g;
    while ((g = group_by_key(&e->st, *key, q->place)) && !span_equal(group_owner(&e->st, g), owner))
        ++*key;
    return g;
}

static void finish_choice(const struct engine *e, struct group_choice *ret,
                          struct span worker_version) {
    ret->version = group_version_find(&ret->image, worker_version);
    if (ret->version == VERSION_NONE && worker_version.n > 0) {
        ret->version = group_version_add(&e->st, &ret->image, worker_version);
        ret->is_written |= ret->version != VERSION_NONE;
    }
    ret->group = ret->image.group;
    if (ret->forgotten)
        ret->bytes += log_record_bytes(STATE_RECORD_BYTES, 0);
    if (ret->is_written)
        ret->bytes += group_bytes(&ret->image);
}

/* True if a new group fits, if necessary in place of an empty one that is not of the cause `kept`. */
static bool make_room(struct engine *e, const struct queue *q, struct span owner, uint64_t key,
                      uint64_t kept, struct group_choice *c) {
    return space_allows_diagnostics(e, 0) &&
           group_quota_admit(e, q, owner, key, kept, &c->forgotten);
}

/* Begins a group that looks like `model`. */
static void begin_like(struct engine *e, int64_t now, const struct queue *q,
                       const struct group *model, uint64_t key, struct group_choice *c) {
    const struct failure_facts facts = {.queue = group_owner(&e->st, model),
                                        .reason = model->image.reason,
                                        .error_class = model->image.error_class};
    begin_group(e, now, q, &facts, key, c);
    c->image.title = model->image.title;
    c->image.culprit = model->image.culprit;
    c->image.is_explicit = model->image.is_explicit;
}

static void mark_mixed(bool is_mixed, struct group_choice *c) {
    c->is_written |= is_mixed && !c->image.is_explicit;
    c->image.is_explicit |= is_mixed;
}

bool group_choose_routed(struct engine *e, int64_t now, const struct queue *q,
                         const struct group_route *route, struct span worker_version, bool stays,
                         struct group_choice *ret) {
    const struct record_group *model = &route->model->image;
    uint64_t key = route->key;
    const struct group *g = find_group(e, q, group_owner(&e->st, route->model), &key);
    *ret = (struct group_choice){0};
    if (g) {
        ret->image = g->image;
        ret->image.group = g->number;
        ret->is_written = stays && reopen(e, now, q, worker_version, &ret->image);
        /* A route does not read the letter's error, so its host is unknown. */
        ret->image.title = title_without_host(g->image.title);
        ret->is_written |= ret->image.title.n < g->image.title.n;
    } else if (make_room(e, q, group_owner(&e->st, route->model), key, model->key, ret)) {
        begin_like(e, now, q, route->model, key, ret);
        ret->image.title = route->title;
        ret->image.announce_at = stays ? now : 0;
    } else {
        return false;
    }
    if (!g && route->key != model->key) { /* the first group of a part */
        ret->image.owner = model->owner;
        ret->image.note = model->note;
        ret->image.rules =
            (struct group_rules){.split_from = model->key, .is_muted = model->rules.is_muted};
    }
    mark_mixed(route->is_mixed, ret);
    finish_choice(e, ret, worker_version);
    return true;
}

static bool expects_reports(const struct engine *e) {
    bool has_reporter = e->reports.index != NULL;
    for (size_t i = 0; i < e->st.tokens.count && !has_reporter; i++)
        has_reporter = e->st.tokens.items[i].token.roles & 1U << ROLE_REPORT;
    return has_reporter;
}

bool group_awaits_errors(const struct engine *e, const struct group *g) {
    return error_is_placeholder(g->image.error_class, g->image.title, (struct span){0}) &&
           expects_reports(e);
}

/* For a group that a death creates or reopens. */
static void placeholder_delay_alerts(const struct engine *e, int64_t now,
                                     const struct failure_facts *facts,
                                     struct record_group *image) {
    if (error_is_placeholder(facts->error_class, facts->error, facts->detail) && expects_reports(e))
        image->announce_at = MAX(image->announce_at, now + PLACEHOLDER_GRACE_MS);
}

void group_choose_for(struct engine *e, int64_t now, const struct queue *q,
                      const struct failure_facts *facts, struct group_subject subject,
                      struct span worker_version, bool stays, struct group_choice *ret) {
    /* Where causes that do not fit any more go. */
    const struct failure_facts other = {.queue = facts->queue,
                                        .reason = facts->reason,
                                        .fingerprint = span_str(OTHER_CAUSES_TITLE)};
    struct failure_cause *cause = &e->chosen_cause;
    group_read_cause(e, *facts, cause);
    struct group_search_result match = group_search(e, now, q, facts, cause);
    struct group *g = find_group(e, q, facts->queue, &cause->key);
    struct group_route route;
    if (group_route(e, cause->key, subject, &route) &&
        group_choose_routed(e, now, q, &route, worker_version, stays, ret))
        return;
    *ret = (struct group_choice){0};
    if (!g && !make_room(e, q, facts->queue, cause->key, cause->key, ret)) {
        facts = &other;
        match = (struct group_search_result){0};
        group_read_cause(e, *facts, cause);
        g = find_group(e, q, facts->queue, &cause->key);
    }
    if (g) {
        ret->image = g->image;
        ret->image.group = g->number;
        ret->is_written = stays && reopen(e, now, q, worker_version, &ret->image);
        if (ret->is_written)
            placeholder_delay_alerts(e, now, facts, &ret->image);
        ret->is_written |= group_widen(e, cause, match, &ret->image);
    } else {
        begin_group(e, now, q, facts, cause->key, ret);
        safe_titles_note(e, subject, facts, cause);
        group_describe(e, cause, &ret->image);
        /* The time of death cannot date the alert if a source has collected the letter later. */
        if (stays && subject.died_at != now)
            ret->image.announce_at = now;
        placeholder_delay_alerts(e, now, facts, &ret->image);
    }
    finish_choice(e, ret, worker_version);
}

void group_choose(struct engine *e, int64_t now, const struct queue *q,
                  const struct failure_facts *facts, struct span worker_version, bool stays,
                  struct group_choice *ret) {
    group_choose_for(e, now, q, facts, (struct group_subject){0}, worker_version, stays, ret);
}

bool group_choose_like(struct engine *e, int64_t now, const struct queue *to,
                       const struct group *from, struct span worker_version,
                       struct group_choice *ret) {
    uint64_t key = from->image.key;
    const struct group *g = find_group(e, to, group_owner(&e->st, from), &key);
    *ret = (struct group_choice){0};
    if (g) {
        ret->image = g->image;
        ret->image.group = g->number;
        mark_mixed(from->image.is_explicit, ret);
    } else if (e->st.live_groups < LIMIT_GROUPS ||
               make_room(e, to, group_owner(&e->st, from), key, from->image.key, ret)) {
        begin_like(e, now, to, from, key, ret);
    } else {
        return false;
    }
    finish_choice(e, ret, worker_version);
    return true;
}

static void group_inherit(struct engine *e, int64_t now, const struct queue *to,
                          const struct letter *l, struct group_choice *ret) {
    const struct group *from = group_at(&e->st, l->group);
    const struct record_group *cause = &from->image;
    const struct failure_facts facts = {.queue = group_owner(&e->st, from),
                                        .reason = cause->reason,
                                        .error_class = cause->error_class};
    struct span version = record_group_version_name(cause, l->version);
    if (!group_choose_like(e, now, to, from, version, ret))
        group_choose(e, now, to, &facts, version, false, ret);
}

void group_append(struct engine *e, const struct group_choice *c) {
    if (c->forgotten)
        append_record(e, &(struct any_record){RECORD_GROUP_GONE, .number = c->forgotten});
    if (c->is_written)
        append_group(e, &c->image);
}

void group_append_inherited(struct engine *e, int64_t now, const struct queue *to,
                            const struct letter *l, struct message_image *m) {
    struct group_choice choice;
    group_inherit(e, now, to, l, &choice);
    group_append(e, &choice);
    m->letter.group = choice.group;
    m->letter.version = choice.version;
}
