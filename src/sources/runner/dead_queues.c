#include "sources/runner/dead_queues.h"

#include "base/logging.h"
#include "base/mem.h"
#include "engine/sources.h"

#include <stdio.h>
#include <stdlib.h>

/* -- the list ---------------------------------------------------------------------------------- */

static size_t lower_bound(const struct source_queues *list, struct span name) {
    size_t low = 0, high = list->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (span_compare(span_str(list->items[middle].name), name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct dead_queue *find(const struct source_queues *list, struct span name) {
    const size_t at = lower_bound(list, name);
    return at < list->count && span_equal_str(name, list->items[at].name) ? &list->items[at] : NULL;
}

void source_queues_add(struct source_queues *list, struct span name, bool was_read,
                       const char *error) {
    struct dead_queue *q = find(list, name);
    if (q == NULL) {
        const size_t at = lower_bound(list, name);
        list->items = mem_grow(list->items, (list->count + 1) * sizeof *q);
        q = &list->items[at];
        memmove(q + 1, q, (list->count++ - at) * sizeof *q);
        *q = (struct dead_queue){.name = mem_alloc(name.n + 1)};
        memcpy(q->name, name.p, name.n);
    }
    q->was_read |= was_read;
    if (q->error == NULL && error[0] != '\0')
        q->error = mem_strdup(error);
}

void source_queues_release(struct source_queues *list) {
    for (size_t i = 0; i < list->count; i++) {
        free(list->items[i].name);
        free(list->items[i].error);
    }
    free(list->items);
    *list = (struct source_queues){0};
}

size_t source_queues_count_readable(const struct source_queues *list) {
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++)
        count += list->items[i].error == NULL;
    return count;
}

/* -- the stored queues ------------------------------------------------------------------------- */

enum selection { NOT_SELECTED, SELECTED_BY_PATTERN, SELECTED_BY_NAME };

static enum selection selection_of(const struct source_definition *d, struct span queue) {
    enum selection selection = NOT_SELECTED;
    for (size_t i = 0; i < d->config.dead.count && selection != SELECTED_BY_NAME; i++) {
        const struct source_names one = {&d->config.dead.items[i], 1};
        if (d->connector->matches ? d->connector->matches(&d->config, one, queue)
                                  : source_names_match(one, queue))
            selection = strchr(one.items[0], '*') ? SELECTED_BY_PATTERN : SELECTED_BY_NAME;
    }
    return selection;
}

static void set_error(struct runner *runner, const char *error) {
    const bool had_error = runner->queue_error[0] != '\0';
    source_text_copy(error, runner->queue_error);
    if (!had_error && error[0] != '\0') {
        runner->queue_error_since = service_now(runner->service);
        log_warn("source %s: %s", runner->definition->name, runner->queue_error);
    } else if (had_error && error[0] == '\0') {
        log_info("source %s: recovered", runner->definition->name);
    }
}

void source_queues_review(const struct source_queues *list, struct runner *runner) {
    struct engine *engine = runner->service->engine;
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].was_read)
            engine_source_note_queue(engine, runner->name, span_str(list->items[i].name), false);
    char error[SOURCE_TEXT_MAX] = "";
    struct span name;
    for (size_t i = 0; engine_source_queue_at(engine, runner->name, i, &name);) {
        const struct dead_queue *q = find(list, name);
        const enum selection selection =
            q != NULL ? SELECTED_BY_NAME : selection_of(runner->definition, name);
        if (selection == NOT_SELECTED ||
            (selection == SELECTED_BY_PATTERN && runner->forgets_missing_queues)) {
            i += engine_source_forget_queue(engine, runner->name, name) != OK;
            continue;
        }
        i++;
        if (error[0] != '\0' || (q != NULL && q->error == NULL))
            continue;
        snprintf(error, sizeof error,
                 "the dead-letter queue %.*s can no longer be read (%.200s); restore it, or %s",
                 (int)span_cut_utf8(name, 160).n, (const char *)name.p,
                 q != NULL ? q->error : "it is missing or forbidden",
                 selection == SELECTED_BY_NAME ? "remove it from the source"
                                               : "add the source again, unchanged, with --replace");
    }
    runner->forgets_missing_queues = false;
    set_error(runner, error);
}

void source_queues_note_caught_up(const struct source_queues *list, const struct runner *runner) {
    struct engine *engine = runner->service->engine;
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].error == NULL)
            engine_source_note_queue(engine, runner->name, span_str(list->items[i].name), true);
    engine_source_note_caught_up(engine, service_now(runner->service), runner->name);
}
