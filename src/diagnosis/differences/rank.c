/* Selects the findings that may be a failure's trigger, and orders them (src/diagnosis/README.md#differences). */
#include "diagnosis/differences/internal.h"

#include "diagnosis/differences/mentions.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#define FEW 0.1
#define LEAD_GAP_MIN 0.5
#define SUBSET_SHARE_MIN 0.4 /* of the letters, for one of several triggers of a cause */
#define MENTION_BONUS 0.1    /* for each way in which the error points to a field */
#define TIE_BREAK 0.005      /* for each point of preference */
#define CRASH_MS 1000        /* within which the attempts of a crashed process end */
enum { BURST_LETTERS_MIN = 8, ONSET_LETTERS_MIN = 3, NAMED_FAMILIES = 10 };

struct ranking {
    const struct differences *d;
    bool is_outage;             /* by the text of the errors */
    bool is_burst;              /* hardly any message succeeded between the letters */
    bool is_varied;             /* no cause has half of the baseline */
    bool is_baseline_explained; /* its errors describe an outage, or name a field */
    struct buf findings;
    struct finding condition; /* of the second comparison */
};

static double share(const struct finding *f, enum sample_side side) {
    return (double)f->matching[side] / fmax((double)f->compared[side], 1);
}

static double count_shared(const struct message_set *a, const struct message_set *b,
                           enum sample_side side) {
    size_t count = 0;
    for (size_t m = side == SAMPLE_LETTERS ? 0 : DIFFERENCES_LETTERS_MAX;
         m < SAMPLE_MAX && sample_side_of(m) == side; m++)
        count += message_set_has(a, m) && message_set_has(b, m);
    return (double)count;
}

/* True if the set has nearly all of the finding's letters. */
static bool covers(const struct message_set *set, const struct finding *f) {
    return count_shared(set, &f->messages, SAMPLE_LETTERS) >=
           NEARLY_ALL * (double)f->matching[SAMPLE_LETTERS];
}

/* -- scores ---------------------------------------------------------------------------------- */

static bool is_mentioned(const struct buf *words, const struct sampled_field *field) {
    while (field->is_item)
        field = field->parent;
    return field->parent != NULL && words_contain(buf_span(words), sampled_field_name(field));
}

static bool name_has_word(const struct sampled_field *field, const char *const *wanted) {
    struct buf words = {.max = SIZE_MAX};
    words_add(sampled_field_name(field), &words);
    const bool is_found = words_contain_any(buf_span(&words), wanted);
    buf_release(&words);
    return is_found;
}

static bool is_message_kind(const struct finding *f) {
    static const char *const names[] = {"task",  "type",    "event", "kind", "job",
                                        "class", "command", "topic", NULL};
    return (f->kind == DIFFERENCE_VALUE || f->kind == DIFFERENCE_UNSEEN_VALUE) &&
           f->field->depth <= 1 && name_has_word(f->field, names);
}

static bool is_absence(const struct finding *f) {
    return f->kind == DIFFERENCE_MISSING || (f->kind == DIFFERENCE_TYPE && f->type == FIELD_NULL);
}

/* JavaScript names only the member that it could not read from an absent object. */
static bool error_names(const struct differences *d, const struct finding *f) {
    const struct buf *words = &d->error_words[SAMPLE_LETTERS];
    if (is_absence(f))
        for (const struct sampled_field *c = f->field->first_child; c != NULL; c = c->next_sibling)
            if (is_mentioned(words, c))
                return true;
    return is_mentioned(words, f->field);
}

/* Many errors quote an id only to say which message failed. */
static bool error_quotes(const struct finding *f) {
    static const char *const ids[] = {"id", "uuid", "key", "number", NULL};
    return covers(&f->field->quoted, f) &&
           (f->kind != DIFFERENCE_QUOTED || !name_has_word(f->field, ids));
}

/* True if the error fits the kind of statement, or states a limit where the range ends. */
static bool error_suggests(const struct differences *d, const struct finding *f) {
    static const char *const nulls[] = {"none", "null", "nil", "undefined", NULL};
    static const char *const lengths[] = {"long",     "length",     "large", "truncated",
                                          "too many", "not enough", "index", NULL};
    static const char *const encodings[] = {"codec",     "encode", "encoding",
                                            "character", "utf",    NULL};
    const struct span words = buf_span(&d->error_words[SAMPLE_LETTERS]);
    if (f->nearest_outside < f->bound && !error_quotes(f) &&
        words_contain_number(words, f->nearest_outside, f->bound))
        return true;
    if (f->kind == DIFFERENCE_LENGTH_AT_LEAST || f->kind == DIFFERENCE_LENGTH_AT_MOST)
        return f->bound > 0 && f->type != FIELD_OBJECT && words_contain_any(words, lengths);
    if (f->kind == DIFFERENCE_TRAIT && f->trait >= TRAIT_NON_ASCII && f->trait <= TRAIT_CONTROL)
        return words_contain_any(words, encodings);
    return is_absence(f) && words_contain_any(words, nulls);
}

/* Breaks ties in favor of the plainer statement. */
static int complexity(const struct finding *f) {
    if (f->kind <= DIFFERENCE_AT_MOST)
        return f->field->root == ROOT_SIZE ? 5 : 0;
    if (f->kind <= DIFFERENCE_NO_TRAIT)
        return f->trait < TRAIT_DIGIT ? 1 : f->trait >= TRAIT_PUNCTUATION ? 2 : 3;
    return f->kind <= DIFFERENCE_LENGTH_AT_MOST && f->type != FIELD_OBJECT ? 2 : 4;
}

/* Of two named fields, prefers the one whose path is named too. A line that reads a field rarely fails because it is present. */
static int preference(const struct differences *d, const struct finding *f) {
    int points = (error_suggests(d, f) ? 3 : 0) - complexity(f) - (f->among != NULL ? 6 : 0);
    if (!f->is_named)
        return points;
    for (const struct sampled_field *outer = f->field->parent; outer != NULL; outer = outer->parent)
        if (outer->parent != NULL && !is_mentioned(&d->line_words, outer) &&
            !is_mentioned(&d->error_words[SAMPLE_LETTERS], outer))
            points -= 5;
    return points - (f->kind == DIFFERENCE_PRESENT);
}

static void score(const struct differences *d, struct finding *f) {
    const int mentions =
        error_names(d, f) + error_quotes(f) + is_mentioned(&d->line_words, f->field);
    f->is_named = mentions > 0;
    /* A success with the supposed trigger contradicts it, however small its share. */
    const double successes = (double)f->matching[SAMPLE_SUCCESSES];
    const double contradiction = successes / (successes + (double)f->matching[SAMPLE_LETTERS]);
    f->score =
        f->gap * (1 + MENTION_BONUS * (mentions - contradiction)) + TIE_BREAK * preference(d, f);
    /* A second condition only narrows a value that the error points to. */
    if (f->among != NULL && f->among->is_named && f->among->kind == DIFFERENCE_VALUE &&
        !is_message_kind(f->among))
        f->score = fmin(f->score, f->among->score - TIE_BREAK);
}

static int compare_findings(const void *pa, const void *pb) {
    const struct finding *a = pa, *b = pb;
    if (a->score > b->score || a->score < b->score)
        return a->score > b->score ? -1 : 1;
    if (a->field->root != b->field->root)
        return (int)a->field->root - (int)b->field->root;
    if (a->field->depth != b->field->depth) /* an object's presence stands for all its members */
        return (int)a->field->depth - (int)b->field->depth;
    if (a->kind != b->kind)
        return (int)a->kind - (int)b->kind;
    return (a->order > b->order) - (a->order < b->order);
}

/* -- false leads ----------------------------------------------------------------------------- */

/* True if the letters arrived in a few runs among the successes of the set. NULL stands for all messages. */
static bool is_burst(const struct differences *d, const struct message_set *set) {
    const size_t letters = d->sample_sizes[SAMPLE_LETTERS];
    size_t changes = 0, streams = 0, previous = SAMPLE_MAX;
    for (size_t i = 0; i < letters + d->sample_sizes[SAMPLE_SUCCESSES]; i++) {
        const size_t m = d->by_arrival[i];
        if (set != NULL && !message_set_has(set, m))
            continue;
        if (previous == SAMPLE_MAX || d->streams[m] != d->streams[previous])
            streams++;
        else
            changes += sample_side_of(m) != sample_side_of(previous);
        previous = m;
    }
    return changes <= 2 * streams || changes * BURST_LETTERS_MIN <= letters;
}

/* True if the failures began before the first letter that matches the finding. */
static bool follows_onset(const struct differences *d, const struct finding *f) {
    size_t earlier = 0;
    for (size_t i = 0; i < d->sample_sizes[SAMPLE_LETTERS] + d->sample_sizes[SAMPLE_SUCCESSES];
         i++) {
        const size_t m = d->by_arrival[i];
        if (sample_side_of(m) != SAMPLE_LETTERS || !d->is_compared[f->field->root][m])
            continue;
        if (message_set_has(&f->messages, m))
            break;
        earlier++;
    }
    return earlier >= ONSET_LETTERS_MIN;
}

static bool is_about_consumer(const struct finding *f) {
    return f->field->root == ROOT_WORKER || f->field->root == ROOT_VERSION;
}

/* The messages that a process held when it died are one observation, however many it had prefetched. */
static bool is_single_crash(const struct differences *d, const struct finding *f) {
    int64_t first = INT64_MAX, last = 0;
    for (size_t m = 0; m < d->sample_sizes[SAMPLE_LETTERS]; m++) {
        if (message_set_has(&f->messages, m)) {
            first = MIN(first, d->abandoned_at[m]);
            last = MAX(last, d->abandoned_at[m]);
        }
    }
    return first != 0 && last - first < CRASH_MS;
}

static bool is_clear(const struct finding *f) {
    return share(f, SAMPLE_LETTERS) >= NEARLY_ALL && share(f, SAMPLE_SUCCESSES) <= FEW;
}

static bool is_varied(const struct differences *d) {
    const uint64_t *keys = d->cause_keys + DIFFERENCES_LETTERS_MAX;
    const size_t count = d->sample_sizes[SAMPLE_SUCCESSES];
    for (size_t i = 0; i < count; i++) {
        size_t same = 0;
        for (size_t k = i; k < count; k++)
            same += keys[k] == keys[i];
        if (2 * same >= count)
            return false;
    }
    return true;
}

static bool is_baseline_explained(const struct differences *d) {
    for (const struct sampled_field *f = d->first; f != NULL; f = f->next)
        if (f->root == ROOT_PAYLOAD && !f->is_failure &&
            is_mentioned(&d->error_words[SAMPLE_SUCCESSES], f))
            return true;
    return d->outage_balance[SAMPLE_SUCCESSES] > 0;
}

/* If the letters of another cause lack an address, then "address is present" sets these apart, but is no trigger. Several
 * causes rarely have the same trigger. */
static bool may_mirror_other_cause(const struct ranking *r, const struct finding *f) {
    const bool is_unusual =
        is_absence(f) || f->kind == DIFFERENCE_VALUE ||
        (f->kind == DIFFERENCE_TRAIT && f->trait <= TRAIT_PADDED) ||
        (r->is_varied && f->kind != DIFFERENCE_PRESENT && f->kind != DIFFERENCE_TYPE);
    /* Of two causes with one value each, either may have the usual one. */
    const bool is_symmetric =
        !r->is_varied && !r->is_baseline_explained && !error_suggests(r->d, f) &&
        (is_absence(f) || (f->kind == DIFFERENCE_VALUE && sampled_field_is_uniform(f->field)));
    return !is_unusual || !is_clear(f) || is_symmetric || r->is_burst ||
           is_mentioned(&r->d->error_words[SAMPLE_SUCCESSES], f->field);
}

/* True for a field such as `failed-at`, unless a success has it too. Only a source's letters can have one in their payload. */
static bool describes_failure(const struct differences *d, const struct sampled_field *field) {
    static const char *const words[] = {"error",    "exception",  "fail", "failed", "failure",
                                        "fault",    "dead",       "dlq",  "dlt",    "poison",
                                        "rejected", "stacktrace", NULL};
    const bool has_successes =
        d->baseline == BASELINE_SUCCEEDED || d->baseline == BASELINE_NEIGHBORS;
    while (field->depth > 1)
        field = field->parent;
    return name_has_word(field, words) &&
           (!has_successes || (field->root == ROOT_HEADER && !field->is_on_side[SAMPLE_SUCCESSES]));
}

static bool suits_baseline(const struct ranking *r, const struct finding *f) {
    switch (r->d->baseline) {
    case BASELINE_SUCCEEDED:
        break;
    case BASELINE_NEIGHBORS: /* the consumer may have added any header to its dead letters */
        return f->is_named || f->field->root != ROOT_HEADER ||
               f->field->is_on_side[SAMPLE_SUCCESSES];
    case BASELINE_OTHER_CAUSES:
        return !r->is_outage && (f->is_named || !may_mirror_other_cause(r, f));
    case BASELINE_EARLIER: /* the beginnings of timestamps and the lengths of counters change with time alone */
        return f->kind != DIFFERENCE_PREFIX && f->kind != DIFFERENCE_LENGTH_AT_LEAST;
    case BASELINE_NONE:
        /* Many errors mention a value only as context. */
        return !r->is_outage && f->is_named && is_clear(f) &&
               (is_absence(f) || (r->d->bad_data_balance > 0 &&
                                  (f->kind == DIFFERENCE_VALUE || f->kind == DIFFERENCE_QUOTED)));
    }
    return true;
}

static bool is_plausible(const struct ranking *r, const struct finding *f) {
    if (!suits_baseline(r, f) || describes_failure(r->d, f->field))
        return false;
    if (is_about_consumer(f))
        return f->field->root == ROOT_VERSION ||
               (share(f, SAMPLE_SUCCESSES) <= FEW && !is_single_crash(r->d, f));
    /* There are many shapes, and every missing member changes the size of an object. */
    if (f->kind >= DIFFERENCE_TRAIT && !f->is_named &&
        (share(f, SAMPLE_SUCCESSES) > FEW || f->type == FIELD_OBJECT))
        return false;
    /* The remaining rules reject what changes with time, which is the question of this baseline. */
    if (r->d->baseline == BASELINE_EARLIER)
        return true;
    if (r->is_outage ? error_names(r->d, f) && is_absence(f) : f->is_named)
        return true;
    /* Values drift with time, but types do not. */
    if (f->kind == DIFFERENCE_TYPE && f->type != FIELD_NULL && is_clear(f) &&
        f->matching[SAMPLE_SUCCESSES] == 0)
        return true;
    if (r->is_burst && (r->is_outage || follows_onset(r->d, f)))
        return false;
    return (f->matching[SAMPLE_SUCCESSES] == 0 && !r->is_burst) ||
           !message_set_is_clustered(r->d, &f->messages);
}

/* A weaker finding is shown only below one of these. On its own, it is usually the side effect of a trigger that was not found. */
static bool can_lead(const struct ranking *r, const struct finding *f) {
    if (is_about_consumer(f) || is_clear(f))
        return true;
    if (r->is_outage)
        return false;
    /* A common value that fails only for a time selects the messages that need a failing dependency. */
    const bool is_temporary = !error_suggests(r->d, f) && is_burst(r->d, &f->messages);
    return f->is_named ||
           (share(f, SAMPLE_LETTERS) >= 1 && f->gap >= LEAD_GAP_MIN && !is_temporary) ||
           (f->matching[SAMPLE_SUCCESSES] == 0 && f->gap >= SUBSET_SHARE_MIN && !r->is_burst);
}

/* Adds the plausible findings, and sorts the list. The few fields that the error names share an error rate of their own. */
static void compare_within(struct ranking *r, const struct finding *among) {
    size_t kept, count;
    (void)findings_of(&r->findings, &kept);
    const double families = (double)statements_test(r->d, among, &r->findings);
    struct finding *all = findings_of(&r->findings, &count);
    for (size_t i = kept; i < count; i++) {
        score(r->d, &all[i]);
        if (all[i].p_value * (all[i].is_named ? fmin(families, NAMED_FAMILIES) : families) <=
                ERROR_RATE &&
            is_plausible(r, &all[i]))
            all[kept++] = all[i];
    }
    r->findings.n = kept * sizeof *all;
    if (kept > 0)
        qsort(all, kept, sizeof *all, compare_findings);
}

/* -- like with like -------------------------------------------------------------------------- */

/* The letters' kind of message, or else the best value or field that they all have. NULL if there is none. */
static const struct finding *find_condition(const struct ranking *r) {
    size_t count;
    const struct finding *all = findings_of(&r->findings, &count), *best = NULL;
    for (size_t i = 0; i < count; i++) {
        const struct finding *f = &all[i];
        if (share(f, SAMPLE_LETTERS) < 1 || is_about_consumer(f))
            continue;
        if (is_message_kind(f))
            return f;
        if ((best == NULL || (f->is_named && !best->is_named)) &&
            f->matching[SAMPLE_SUCCESSES] > 0 &&
            (f->kind == DIFFERENCE_VALUE || f->kind == DIFFERENCE_PRESENT))
            best = f;
    }
    return best;
}

/* Drops the findings that hold for most successes of the letters' kind too: they describe the kind, not the failure. An outage often
 * affects only one kind, and different kinds have different causes, so in these cases the kind itself is dropped. */
static void drop_descriptions_of_kind(struct ranking *r) {
    const struct finding *kind = &r->condition;
    const double successes = (double)kind->matching[SAMPLE_SUCCESSES];
    const bool drops_kind = r->is_outage || r->d->baseline == BASELINE_OTHER_CAUSES;
    size_t count, kept = 0;
    struct finding *all = findings_of(&r->findings, &count);
    for (size_t i = 0; i < count; i++) {
        const bool is_typical = successes > 0 && count_shared(&all[i].messages, &kind->messages,
                                                              SAMPLE_SUCCESSES) > successes / 2;
        if (is_about_consumer(&all[i]) ||
            (!drops_kind && (!is_typical || all[i].is_named || all[i].field == kind->field)))
            all[kept++] = all[i];
    }
    r->findings.n = kept * sizeof *all;
}

static void compare_like_with_like(struct ranking *r) {
    const struct finding *condition = find_condition(r);
    if (condition == NULL)
        return;
    r->condition = *condition;
    if (is_message_kind(condition))
        drop_descriptions_of_kind(r);
    if (r->condition.matching[SAMPLE_SUCCESSES] > 0)
        compare_within(r, &r->condition);
}

/* -- the list -------------------------------------------------------------------------------- */

static bool includes(const struct sampled_field *outer, const struct sampled_field *f) {
    if (outer->root == ROOT_VERSION && f->root == ROOT_WORKER)
        return true;
    while (f != NULL && f != outer)
        f = f->parent;
    return f != NULL;
}

/* True if `f` only repeats a better finding, as "address.zip is missing" repeats "address is missing". */
static bool repeats(const struct finding *f, const struct finding *better) {
    return (includes(better->field, f->field) || includes(f->field, better->field)) &&
           covers(&better->messages, f);
}

/* True if `f` explains no further letters, and rules out few of the successes that match the better finding. */
static bool accompanies(const struct finding *f, const struct finding *better) {
    return f->score < better->score && covers(&better->messages, f) &&
           (share(f, SAMPLE_LETTERS) < NEARLY_ALL ||
            2 * count_shared(&f->messages, &better->messages, SAMPLE_SUCCESSES) >=
                (double)better->matching[SAMPLE_SUCCESSES]);
}

/* Moves the findings that are shown to the front, and returns their count. */
static size_t select_findings(struct ranking *r) {
    size_t count, kept = 0;
    struct finding *all = findings_of(&r->findings, &count);
    for (size_t i = 0; i < count && kept < DIFFERENCES_MAX; i++) {
        bool is_shown = kept > 0 || can_lead(r, &all[i]);
        for (size_t k = 0; k < kept && is_shown; k++) {
            is_shown = !repeats(&all[i], &all[k]);
            all[i].is_correlated |=
                r->d->baseline != BASELINE_NONE && accompanies(&all[i], &all[k]);
        }
        if (is_shown)
            all[kept++] = all[i];
    }
    return kept;
}

size_t differences_rank(struct differences *d, const struct difference **ret) {
    struct ranking r = {.d = d,
                        .is_outage = d->outage_balance[SAMPLE_LETTERS] > 0,
                        .is_burst = is_burst(d, NULL),
                        .is_varied = is_varied(d),
                        .is_baseline_explained = is_baseline_explained(d),
                        .findings.max = SIZE_MAX};
    compare_within(&r, NULL);
    compare_like_with_like(&r);
    size_t count, kept = select_findings(&r);
    if (kept == 0 && d->baseline == BASELINE_OTHER_CAUSES) {
        d->baseline = BASELINE_NONE;
        buf_clear(&r.findings);
        compare_within(&r, NULL);
        kept = select_findings(&r);
    }
    const struct finding *all = findings_of(&r.findings, &count);
    for (size_t i = 0; i < kept; i++)
        d->result_texts[i] = finding_describe(d, &all[i], &d->results[i]);
    buf_release(&r.findings);
    *ret = d->results;
    return kept;
}
