#include "engine/inspect/causes/group_search.h"

#include "engine/application_frames.h"
#include "engine/inspect/causes/group_rules.h"
#include "engine/store/cause_status.h"
#include "model/policy/policy_extensions.h"

enum { GROUPS_COMPARED_MAX = 1000, RECENT_MS = 7 * 24 * 3600 * 1000 };

const struct json *engine_frame_rules(const struct engine *e, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    return q != NULL ? policy_extension(q->extensions, "application_frames") : NULL;
}

void group_read_cause(const struct engine *e, struct failure_facts facts,
                      struct failure_cause *ret) {
    if (facts.detail.n > 0)
        facts.frame_rules = engine_frame_rules(e, facts.queue);
    facts.frame_cache = e->frame_cache;
    cause_read(&facts, ret);
}

/* A fixed bug is no evidence about a later failure. A group without letters therefore counts only if the same lines failed recently,
 * as when letters are consumed at once. A learned pattern lasts longer, so that its regressions and its triage stay with it. */
static bool is_evidence(const struct engine_state *st, int64_t now, const struct group *g,
                        const struct cause_signature *failure) {
    const struct record_group *r = &g->image;
    for (const struct group *part = NULL; (part = cause_next_in(st, r->key, NULL, part));)
        if (part->count + part->open > 0)
            return true;
    const bool is_recent = now - r->last_seen < RECENT_MS,
               has_same_lines = r->lines == failure->lines;
    if (r->pattern.n == 0 || memchr(r->pattern.p, *PATTERN_ANY, r->pattern.n) == NULL)
        return is_recent && has_same_lines;
    return is_recent || (has_same_lines && r->lines != 0) || group_must_stay(st, g);
}

static struct cause_signature signature_of(const struct record_group *r) {
    return (struct cause_signature){r->site, r->lines, r->pattern};
}

/* True if the search is over. */
static bool offer_groups(const struct engine_state *st, int64_t now, const struct queue *q,
                         struct cause_search *search) {
    const struct cause_signature *own = &search->cause->signature;
    uint32_t place = q->first_group;
    for (size_t n = 0; place != 0 && n < GROUPS_COMPARED_MAX; n++) {
        const struct group *g = group_at(st, place);
        const struct cause_signature signature = signature_of(&g->image);
        if (cause_is_same_site(&signature, own) && is_evidence(st, now, g, own) &&
            cause_search_offer(search, g->image.key, &signature))
            return true;
        place = g->next_of_queue;
    }
    return false;
}

/* The causes that have no group yet take part too, so that their first dead letter keeps the key and the learned pattern. */
static struct group_search_result search_similar(const struct engine_state *st, int64_t now,
                                                 const struct queue *q,
                                                 struct failure_cause *cause) {
    struct cause_search search = {.cause = cause};
    const struct retry_cause *match = NULL;
    if (!offer_groups(st, now, q, &search))
        while ((match = retry_cause_next(st, q, match)) != NULL) {
            const struct cause_signature signature = signature_of(&match->image);
            if (cause_primary(st, match->image.key) == NULL &&
                cause_search_offer(&search, match->image.key, &signature))
                break;
        }
    const bool has_variable = cause_search_finish(&search);
    if (match != NULL)
        cause->signature.pattern = match->image.pattern;
    return (struct group_search_result){.has_variable = has_variable,
                                        .replaces_pattern = search.is_new_variable};
}

/* True if the failure's own key needs no search. */
static bool is_known(const struct engine_state *st, const struct failure_cause *cause) {
    return cause->signature.site == 0 || cause_primary(st, cause->key) != NULL ||
           retry_cause_by_key(st, cause->key) != NULL;
}

bool reason_is_limit_of(const struct queue *q, enum reason reason) {
    return reason == REASON_REJECTED ? q->effective.counts_requeues : reason_may_be_limit(reason);
}

/* The reason with which the failure has that site, as a bit; or 0. */
static unsigned reason_bit_of_site(const struct failure_cause *cause, uint64_t site) {
    for (enum reason r = 0; site != 0 && r < REASON_COUNT; r++) {
        if (cause->limit_sites[r] == site)
            return 1U << r;
    }
    return 0;
}

/* The reasons with which the queue has a cause at the failure's site, as bits. */
static unsigned find_reasons_in_use(const struct engine_state *st, const struct queue *q,
                                    const struct failure_cause *cause) {
    unsigned reasons = 0;
    uint32_t place = q->first_group;
    for (size_t n = 0; place != 0 && n < GROUPS_COMPARED_MAX; n++) {
        reasons |= reason_bit_of_site(cause, group_at(st, place)->image.site);
        place = group_at(st, place)->next_of_queue;
    }
    for (const struct retry_cause *c = NULL; (c = retry_cause_next(st, q, c));)
        reasons |= reason_bit_of_site(cause, c->image.site);
    return reasons;
}

/* The reason is part of a site, but one bug can exhaust several limits. The failure therefore takes the site of another limit that has
 * its key, and the result is true. Otherwise it takes a site with which it can be compared, and prefers its own. */
static bool share_site_of_limit(const struct engine_state *st, const struct queue *q,
                                enum reason own, struct failure_cause *cause) {
    if (cause->limit_sites[own] == 0 || !reason_is_limit_of(q, own))
        return false;
    for (enum reason r = 0; r < REASON_COUNT; r++) {
        if (r == own || !reason_is_limit_of(q, r))
            continue;
        cause_set_site(cause, cause->limit_sites[r]);
        if (is_known(st, cause))
            return true;
    }
    const unsigned in_use = find_reasons_in_use(st, q, cause);
    enum reason chosen = own;
    for (enum reason r = 0; r < REASON_COUNT && !(in_use & 1U << chosen); r++)
        if (in_use & 1U << r && reason_is_limit_of(q, r))
            chosen = r;
    cause_set_site(cause, cause->limit_sites[chosen]);
    return false;
}

struct group_search_result group_search(const struct engine *e, int64_t now, const struct queue *q,
                                        const struct failure_facts *facts,
                                        struct failure_cause *cause) {
    if (is_known(&e->st, cause))
        return (struct group_search_result){0};
    const struct queue *owner = queue_by_name(&e->st, facts->queue);
    owner = owner != NULL ? owner : q;
    if (share_site_of_limit(&e->st, owner, facts->reason, cause))
        return (struct group_search_result){0};
    return search_similar(&e->st, now, owner, cause);
}

struct group_search_result group_search_for_retry(const struct engine *e, int64_t now,
                                                  const struct queue *q,
                                                  const struct failure_facts *facts,
                                                  struct failure_cause *cause) {
    if (is_known(&e->st, cause))
        return (struct group_search_result){0};
    for (const struct retry_cause *c = NULL; (c = retry_cause_next(&e->st, q, c));) {
        const struct cause_signature signature = signature_of(&c->image);
        if (cause_is_same_site(&signature, &cause->signature) &&
            pattern_matches(signature.pattern, cause->signature.pattern)) {
            cause->key = c->image.key;
            return (struct group_search_result){.has_variable = true};
        }
    }
    return group_search(e, now, q, facts, cause);
}

void group_describe(struct engine *e, const struct failure_cause *cause,
                    struct record_group *image) {
    cause_title(cause, false, &e->title);
    image->title = buf_span(&e->title);
    image->site = cause->signature.site;
    image->lines = cause->signature.lines;
    if (cause->signature.pattern.n <= PATTERN_STORED_MAX)
        image->pattern = cause->signature.pattern;
    image->culprit = cause->culprit;
}

/* True for a stored cause without letters, unless a consumer has only just removed them. */
static bool starts_again(const struct engine_state *st, const struct record_group *image) {
    const struct group *cause = image->group != 0 ? cause_primary(st, image->key) : NULL;
    return cause != NULL &&
           (cause_was_cleared(st, cause) ||
            (image->regressed_at > image->last_seen && !cause_has_letters(st, image->key)));
}

bool group_widen(struct engine *e, const struct failure_cause *cause,
                 struct group_search_result match, struct record_group *image) {
    cause_title_merge(cause, image->title, match.has_variable, &e->title);
    if (starts_again(&e->st, image)) /* the letters that had other hosts are gone */
        cause_title_add_host(cause, &e->title);
    const bool is_new_title = !span_equal(image->title, buf_span(&e->title));
    if (is_new_title)
        image->title = buf_span(&e->title);
    if (match.replaces_pattern && image->site != 0)
        image->pattern = cause->signature.pattern;
    return is_new_title || match.replaces_pattern;
}
