/* GET /groups/{key}/differences (docs/guides/failure-analysis.md). */
#include "api/access.h"
#include "api/kept.h"
#include "api/sources/sources.h"
#include "api/view.h"
#include "api/work.h"
#include "base/mem.h"
#include "engine/search/comparison.h"
#include "model/fingerprint/fingerprint.h"
#include "sources/request.h"

#include <stdlib.h>

struct comparing {
    struct work work; /* first */
    enum { STEP_READ, STEP_PEEK, STEP_RANK, STEP_REPLY } step;
    struct kept queue;
    struct source_request *peek; /* NULL unless the broker is asked for neighbors */
    const char *peek_error;
    struct comparison *comparison;
    struct differences *differences;
    const struct difference *results;
    size_t result_count;
};

static void read_samples(struct work *work) {
    comparison_read(((struct comparing *)work)->comparison);
}

static void rank(struct work *work) {
    struct comparing *k = (struct comparing *)work;
    comparison_parse(k->comparison, k->differences);
    k->result_count = differences_rank(k->differences, &k->results);
}

static void begin_peek(struct comparing *k) {
    struct service *s = k->work.api->service;
    const struct record_address *addresses;
    const size_t count = comparison_neighbors(k->comparison, &addresses);
    struct source_definition *d =
        count > 0 ? source_definition_load(s->engine, kept(&k->queue)) : NULL;
    if (d != NULL && d->connector->peek != NULL)
        k->peek = source_request_peek(s, d, addresses, count);
    else if (d != NULL)
        source_definition_free(d);
}

/* False while the broker's answer is outstanding. */
static bool finish_peek(struct comparing *k) {
    struct source_reply reply;
    if (!source_request_poll(k->peek, &reply))
        return false;
    k->peek_error = reply.error;
    if (reply.error == NULL)
        comparison_add_neighbors(k->comparison, k->work.api->service->engine, kept(&k->queue),
                                 reply.records);
    return true;
}

static void put_share(struct json_writer *w, const char *name, uint64_t matching,
                      uint64_t compared) {
    json_name(w, name);
    json_begin(w, '{');
    view_number(w, "matching", matching);
    view_number(w, "compared", compared);
    json_end(w, '}');
}

static void put_difference(struct json_writer *w, const struct difference *d, bool has_others) {
    json_begin(w, '{');
    view_text(w, "field", d->field);
    view_str(w, "kind", difference_kind_name(d->kind));
    json_name(w, "value");
    json_put_raw(w, d->value.n > 0 ? d->value : span_str("null"));
    view_text(w, "description", d->description);
    view_text_or_null(w, "filter", d->filter);
    put_share(w, "letters", d->matching[SAMPLE_LETTERS], d->compared[SAMPLE_LETTERS]);
    if (has_others)
        put_share(w, "succeeded", 0, 0);
    put_share(w, has_others ? "others" : "succeeded", d->matching[SAMPLE_SUCCESSES],
              d->compared[SAMPLE_SUCCESSES]);
    if (d->among.n > 0)
        view_text(w, "among", d->among);
    if (d->is_named)
        view_flag(w, "named", true);
    if (d->is_correlated)
        view_flag(w, "correlated", true);
    json_end(w, '}');
}

static void write_reply(struct comparing *k) {
    static const char *const names[] = {[BASELINE_NEIGHBORS] = "neighbors",
                                        [BASELINE_OTHER_CAUSES] = "other_causes",
                                        [BASELINE_NONE] = "none"};
    const enum baseline baseline = differences_baseline(k->differences);
    const bool has_successes = baseline == BASELINE_SUCCEEDED || baseline == BASELINE_NEIGHBORS;
    const size_t compared = differences_sample_size(k->differences, SAMPLE_SUCCESSES);
    struct json_writer w;
    json_writer_init(&w, k->work.reply.body);
    json_begin(&w, '{');
    view_number(&w, "letters", differences_sample_size(k->differences, SAMPLE_LETTERS));
    view_number(&w, "succeeded", has_successes ? compared : 0);
    if (!has_successes)
        view_number(&w, "others", compared);
    if (baseline != BASELINE_SUCCEEDED)
        view_str(&w, "baseline", names[baseline]);
    if (k->peek_error != NULL)
        view_str(&w, "neighbors_error", k->peek_error);
    json_name(&w, "differences");
    if (!has_successes) { /* programs divide by the successes of a difference */
        json_put_raw(&w, span_str("[]"));
        json_name(&w, "hints");
    }
    json_begin(&w, '[');
    for (size_t i = 0; i < k->result_count; i++)
        put_difference(&w, &k->results[i], baseline == BASELINE_OTHER_CAUSES);
    json_end(&w, ']');
    json_end(&w, '}');
}

static bool step(struct work *work) {
    struct comparing *k = (struct comparing *)work;
    if (k->step == STEP_RANK && k->peek != NULL && !finish_peek(k))
        return false;
    switch (k->step++) {
    case STEP_READ:
        work->background = read_samples;
        return false;
    case STEP_PEEK:
        begin_peek(k);
        return false;
    case STEP_RANK:
        comparison_prepare(k->comparison, work->api->service->engine);
        work->background = rank;
        return false;
    case STEP_REPLY:
        write_reply(k);
    }
    return true;
}

static void release(struct work *work) {
    struct comparing *k = (struct comparing *)work;
    source_request_release(k->peek);
    comparison_free(k->comparison);
    differences_free(k->differences);
    free(k);
}

static void add_worker(void *differences, struct worker_successes successes) {
    differences_add_worker(differences, successes);
}

void handle_group_differences(struct call *c) {
    struct engine *e = call_engine(c);
    uint64_t key;
    struct group_view g;
    if (!group_key_parse(c->key, &key) || engine_group(e, c->now, key, &g) != OK ||
        !(call_permits(c, ACTION_READ, g.queue) ||
          (g.stored_in.n > 0 && call_permits(c, ACTION_READ, g.stored_in)))) {
        reply_error(&c->reply, ERR_NO_GROUP);
        return;
    }
    /* Access to a dead-letter queue gives none to the successes of its sources. */
    if (!call_require(c, ACTION_READ, g.source))
        return;
    const struct success_tally *tally = &c->service->workers.successes;
    struct comparing *k = mem_alloc(sizeof *k);
    k->work = (struct work){.step = step, .release = release};
    keep(&k->queue, g.source);
    k->differences = differences_new();
    k->comparison = comparison_new(e, c->now, key, call_queues(c), success_tally_start(tally));
    int64_t from, to;
    if (comparison_worker_period(k->comparison, &from, &to))
        success_tally_each(tally, kept(&k->queue), from, to, add_worker, k->differences);
    work_begin(c, &k->work);
}
