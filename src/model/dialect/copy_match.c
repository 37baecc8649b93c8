#include "model/dialect/copy_match.h"

static void swap(struct copy_candidate *a, struct copy_candidate *b) {
    const struct copy_candidate former = *a;
    *a = *b;
    *b = former;
}

/* No step removes the last candidate. */
size_t copy_match_narrow(struct copy_candidate *candidates, size_t count) {
    /* A connection that holds such a message has copied its own. */
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (candidates[i].is_held_by_publisher)
            swap(&candidates[kept++], &candidates[i]);
    count = kept > 0 ? kept : count;

    /* A consumer may rewrite a label, so a different value counts only if another candidate has the copy's. */
    unsigned shared = 0;
    for (size_t i = 0; i < count; i++)
        shared |= candidates[i].labels.equal;
    kept = 0;
    for (size_t i = 0; i < count; i++)
        if ((candidates[i].labels.different & shared) == 0)
            swap(&candidates[kept++], &candidates[i]);
    count = kept > 0 ? kept : count;

    /* A queue usually has one parking lot. */
    kept = 0;
    for (size_t i = 0; i < count; i++)
        if (!candidates[i].uses_other_lot)
            swap(&candidates[kept++], &candidates[i]);
    return kept > 0 ? kept : count;
}

/* These rules reject even a sole candidate. */
static bool is_excluded(enum copy_question question, const struct copy_candidate *c) {
    if (c->is_forbidden)
        return true;

    /* The publisher has probably acknowledged its own message first. */
    if (c->is_other_subscriber && !c->is_routed_for)
        return true;

    return question == COPY_FIND_PREDECESSOR && c->kind == COPY_UNRELATED;
}

static int compare_origins(const struct copy_candidate *a, const struct copy_candidate *b) {
    /* A relay only returns retries. */
    if (a->is_in_relay || b->is_in_relay)
        return b->is_in_relay - a->is_in_relay;

    /* A redriven message has failed before. */
    if (a->is_redriven || b->is_redriven)
        return a->is_redriven - b->is_redriven;

    /* So has one in the queue that x-death names. */
    return a->is_in_x_death - b->is_in_x_death;
}

/* Positive if `a` is the likelier original, negative if `b` is, and 0 for a tie. */
static int compare(enum copy_question question, const struct copy_candidate *a,
                   const struct copy_candidate *b) {
    if (question == COPY_FIND_ORIGIN) {
        /* The list may be incomplete, so it only breaks a tie. */
        const int order = compare_origins(a, b);
        return order != 0 ? order : b->is_unlisted - a->is_unlisted;
    }

    /* A route back to the message's queue is better evidence than a route elsewhere. */
    if (a->kind != b->kind)
        return (int)a->kind - (int)b->kind;

    /* Most consumers keep the ids. */
    if (a->has_same_ids != b->has_same_ids)
        return a->has_same_ids - b->has_same_ids;

    /* A listener copies every letter, and a worker only its failures. */
    if (a->is_with_listener != b->is_with_listener)
        return a->is_with_listener - b->is_with_listener;

    /* A delivery usually has one copy. */
    if (a->has_earlier_copy != b->has_earlier_copy)
        return b->has_earlier_copy - a->has_earlier_copy;

    /* A framework knows its queue. */
    return a->is_named - b->is_named;
}

/* True if the choice between them changes no count and no destination. */
static bool are_interchangeable(enum copy_question question, const struct copy_candidate *a,
                                const struct copy_candidate *b) {
    if (a->owner != b->owner)
        return false;
    return question == COPY_FIND_ORIGIN || a->job == b->job;
}

static size_t select_best(enum copy_question question, struct copy_candidate *candidates,
                          size_t count) {
    size_t best = 0;
    for (size_t i = 0; i < count; i++) {
        if (is_excluded(question, &candidates[i]))
            continue;
        const int order = best > 0 ? compare(question, &candidates[i], &candidates[0]) : 1;
        if (order > 0)
            best = 0;
        if (order >= 0)
            swap(&candidates[best++], &candidates[i]);
    }
    for (size_t i = 1; i < best; i++)
        if (candidates[i].sequence < candidates[0].sequence)
            swap(&candidates[0], &candidates[i]);
    return best;
}

/* The retry of one message casts no doubt on the others. */
static bool is_retry_of_another(const struct copy_candidate *candidates, size_t best,
                                size_t count) {
    for (size_t i = 0; i < best; i++)
        if (!copy_kind_is_doubtful(candidates[i].kind) || candidates[i].is_routed_for)
            return false;
    for (size_t i = 0; i < count; i++)
        if (candidates[i].is_returned_to)
            return true;
    return false;
}

enum copy_verdict copy_match_decide(enum copy_question question, struct copy_candidate *candidates,
                                    size_t count, size_t *ret_count) {
    count = copy_match_narrow(candidates, count);
    size_t best = select_best(question, candidates, count);
    if (question == COPY_FIND_PREDECESSOR && is_retry_of_another(candidates, best, count))
        best = 0;
    *ret_count = best;
    for (size_t i = 1; i < best; i++)
        if (!are_interchangeable(question, &candidates[0], &candidates[i]))
            return COPY_MATCH_AMBIGUOUS;
    return best > 0 ? COPY_MATCH_ONE : COPY_MATCH_NONE;
}
