#include "engine/failure_lines.h"

#include "base/mem.h"
#include "diagnosis/fingerprint/cause.h"
#include "engine/application_frames.h"
#include "engine/inspect/causes/cause_letters.h"
#include "engine/inspect/causes/retry_views.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"

#include <stdlib.h>

#define PARSE_COST (3 * COST_READ) /* of a stack trace */

struct failure {
    uint64_t id;
    uint32_t line;
    struct span culprit, version; /* point into `texts` */
    char *texts;
};

struct failure_lines {
    uint64_t cause;
    uint64_t ids[FAILURE_LINES_SAMPLE]; /* the newest first */
    size_t id_count, next, examined;
    struct failure failures[FAILURE_LINES_SAMPLE]; /* those with a line */
    size_t failure_count;
    struct failure_line lines[FAILURE_LINES_SAMPLE];
    struct span versions[FAILURE_LINES_SAMPLE];
};

static void choose_letters(struct failure_lines *f, const struct engine_state *st,
                           struct span permitted) {
    enum { HALF = FAILURE_LINES_SAMPLE / 2 };
    const struct letter *l, *last_new = NULL;
    struct letter_place place = PLACE_LAST;
    while (f->id_count < HALF &&
           (l = cause_letter_before(st, f->cause, permitted, place)) != NULL) {
        f->ids[f->id_count++] = slot_at(st, l->slot)->id;
        place = letter_place_of(l);
        last_new = l;
    }
    uint64_t oldest[HALF] = {0};
    size_t count = 0;
    place = PLACE_FIRST;
    while (count < HALF && (l = cause_letter_after(st, f->cause, permitted, place)) != NULL &&
           l != last_new) {
        oldest[count++] = slot_at(st, l->slot)->id;
        place = letter_place_of(l);
    }
    while (count > 0)
        f->ids[f->id_count++] = oldest[--count];
}

struct failure_lines *failure_lines_new(struct engine *e, uint64_t cause, struct span permitted) {
    struct failure_lines *f = mem_alloc(sizeof *f);
    f->cause = cause;
    choose_letters(f, &e->st, permitted);
    const struct retry_cause *retries = retry_cause_by_key(&e->st, cause);
    if (f->id_count > 0 || retries == NULL)
        return f;
    const struct queue *q = queue_at(&e->st, retries->queue);
    if (queue_patterns_match(permitted, span_of(q->name, q->name_bytes)))
        f->id_count = retrying_sample(e, retries, f->ids, FAILURE_LINES_SAMPLE);
    return f;
}

void failure_lines_free(struct failure_lines *f) {
    for (size_t i = 0; i < f->failure_count; i++)
        free(f->failures[i].texts);
    free(f);
}

/* The group of a dead letter, or else NULL. */
static const struct group *group_of(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return l != NULL && slot_is_letter(s, l) && l->group != 0 ? group_at(st, l->group) : NULL;
}

/* NULL if the message has left the cause since it was chosen. */
static const struct slot *find_member(const struct engine_state *st, uint64_t cause, uint64_t id) {
    const uint32_t i = slot_find(st, id);
    if (i == 0)
        return NULL;
    const struct slot *s = slot_at(st, i);
    const struct group *g = group_of(st, s);
    if (g != NULL)
        return g->image.key == cause ? s : NULL;
    const struct retry_cause *retries = slot_retry_cause(st, s);
    return retries != NULL && retries->image.key == cause ? s : NULL;
}

/* It may overwrite the texts of `failure`. */
static struct span version_of(struct engine *e, const struct slot *s,
                              const struct record_event *failure) {
    const struct group *g = group_of(&e->st, s);
    const struct span listed =
        g != NULL ? record_group_version_name(&g->image, slot_letter(&e->st, s)->version)
                  : (struct span){0};
    if (listed.n > 0)
        return listed;
    return failure->worker_version.n > 0
               ? failure->worker_version
               : read_claim(e, slot_extra(&e->st, s)->error, &e->cause).worker_version;
}

static void examine(struct failure_lines *f, struct engine *e, const struct slot *s) {
    struct record_event event;
    struct failure_facts facts = mask_cause(e, s, letter_facts(e, s, &event));
    facts.frame_rules = engine_frame_rules(e, facts.queue);
    struct failure_cause cause;
    cause_read(&facts, &cause);
    f->examined++;
    if (cause.culprit_line == 0)
        return;
    struct span texts[] = {cause.culprit, version_of(e, s, &event)};
    char *memory = spans_keep(texts, sizeof texts / sizeof *texts);
    f->failures[f->failure_count++] = (struct failure){.id = s->id,
                                                       .line = cause.culprit_line,
                                                       .culprit = texts[0],
                                                       .version = texts[1],
                                                       .texts = memory};
}

bool failure_lines_step(struct failure_lines *f, struct engine *e) {
    for (struct time_budget budget = engine_budget(e); f->next < f->id_count; f->next++) {
        const struct slot *s = find_member(&e->st, f->cause, f->ids[f->next]);
        if (s == NULL)
            continue;
        if (!budget_take(&budget, PARSE_COST + message_read_cost(s)) ||
            !engine_prefetch_next(e, f->ids + f->next, f->id_count - f->next, PREFETCH_VIEW))
            return false;
        examine(f, e, s);
    }
    return true;
}

size_t failure_lines_examined(const struct failure_lines *f) {
    return f->examined;
}

static bool is_at(const struct failure *failure, const struct failure_line *line) {
    return failure->line == line->line && span_equal(failure->culprit, line->culprit);
}

/* Counts the failures at the line, and stores their distinct versions in `versions`. */
static void count_failures(const struct failure_lines *f, struct failure_line *line,
                           struct span *versions) {
    line->versions = versions;
    for (const struct failure *x = f->failures; x < f->failures + f->failure_count; x++) {
        if (!is_at(x, line))
            continue;
        line->count++;
        size_t i = 0;
        while (i < line->version_count && !span_equal(versions[i], x->version))
            i++;
        if (i == line->version_count && x->version.n > 0)
            versions[line->version_count++] = x->version;
    }
}

size_t failure_lines_finish(struct failure_lines *f, const struct failure_line **ret) {
    size_t count = 0, version_count = 0;
    for (const struct failure *x = f->failures; x < f->failures + f->failure_count; x++) {
        size_t i = 0;
        while (i < count && !is_at(x, &f->lines[i]))
            i++;
        if (i < count)
            continue;
        struct failure_line *line = &f->lines[count++];
        *line = (struct failure_line){.culprit = x->culprit, .line = x->line, .newest_id = x->id};
        count_failures(f, line, f->versions + version_count);
        version_count += line->version_count;
    }
    *ret = f->lines;
    return count;
}
