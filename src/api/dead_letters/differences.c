/* GET /groups/{key}/differences (docs/guides/failure-analysis.md). */
#include "api/access.h"
#include "api/view.h"
#include "api/work.h"
#include "base/mem.h"
#include "engine/search/comparison.h"
#include "model/fingerprint/fingerprint.h"

#include <stdlib.h>

struct comparing {
    struct work work; /* first */
    enum { STEP_READ, STEP_RANK, STEP_REPLY } step;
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

static void put_share(struct json_writer *w, const char *name, const struct difference *d,
                      enum sample_side side) {
    json_name(w, name);
    json_begin(w, '{');
    view_number(w, "matching", d->matching[side]);
    view_number(w, "compared", d->compared[side]);
    json_end(w, '}');
}

static void put_difference(struct json_writer *w, const struct difference *d) {
    json_begin(w, '{');
    view_text(w, "field", d->field);
    view_str(w, "kind", difference_kind_name(d->kind));
    json_name(w, "value");
    json_put_raw(w, d->value.n > 0 ? d->value : span_str("null"));
    view_text(w, "description", d->description);
    view_text_or_null(w, "filter", d->filter);
    put_share(w, "letters", d, SAMPLE_LETTERS);
    put_share(w, "succeeded", d, SAMPLE_SUCCESSES);
    json_end(w, '}');
}

static void write_reply(struct comparing *k) {
    struct json_writer w;
    json_writer_init(&w, k->work.reply.body);
    json_begin(&w, '{');
    view_number(&w, "letters", differences_sample_size(k->differences, SAMPLE_LETTERS));
    view_number(&w, "succeeded", differences_sample_size(k->differences, SAMPLE_SUCCESSES));
    json_name(&w, "differences");
    json_begin(&w, '[');
    for (size_t i = 0; i < k->result_count; i++)
        put_difference(&w, &k->results[i]);
    json_end(&w, ']');
    json_end(&w, '}');
}

static bool step(struct work *work) {
    struct comparing *k = (struct comparing *)work;
    switch (k->step++) {
    case STEP_READ:
        work->background = read_samples;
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
    k->differences = differences_new();
    k->comparison = comparison_new(e, c->now, key, call_queues(c), success_tally_start(tally));
    int64_t from, to;
    if (comparison_worker_period(k->comparison, &from, &to))
        success_tally_each(tally, g.source, from, to, add_worker, k->differences);
    work_begin(c, &k->work);
}
