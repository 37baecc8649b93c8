/* GET /groups/{key}/differences (docs/guides/causes.md#finding-the-trigger). */
#include "api/access.h"
#include "api/parameters.h"
#include "api/sources/sources.h"
#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"
#include "base/mem.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/comparison.h"
#include "service/diagnosis.h"
#include "sources/runner/request.h"

#include <stdlib.h>

struct comparing {
    struct work work; /* first */
    enum { STEP_READ, STEP_PEEK, STEP_RANK, STEP_REPLY } step;
    struct kept queue;
    struct source_request *peek; /* NULL unless the broker is asked for neighbors */
    struct diagnosis diagnosis;
};

static void read_samples(struct work *work) {
    comparison_read(((struct comparing *)work)->diagnosis.comparison);
}

static void rank(struct work *work) {
    diagnosis_rank(&((struct comparing *)work)->diagnosis);
}

static void begin_peek(struct comparing *k) {
    struct service *s = k->work.api->service;
    const struct record_address *addresses;
    const size_t count = comparison_neighbors(k->diagnosis.comparison, &addresses);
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
    k->diagnosis.neighbors_error = reply.error;
    if (reply.error == NULL)
        comparison_add_neighbors(k->diagnosis.comparison, k->work.api->service->engine,
                                 kept(&k->queue), reply.records);
    return true;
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
        comparison_prepare(k->diagnosis.comparison, work->api->service->engine);
        work->background = rank;
        return false;
    case STEP_REPLY:
        diagnosis_finish(&k->diagnosis, work->api->service, work->reply.body);
    }
    return true;
}

static void release(struct work *work) {
    struct comparing *k = (struct comparing *)work;
    source_request_release(k->peek);
    diagnosis_release(&k->diagnosis);
    free(k);
}

/* A header, because a route with a query parameter refuses unknown ones, which this route has always ignored. */
static bool wants_earlier_letters(struct call *c) {
    static const char *const baselines[] = {"auto", "earlier", NULL};
    const struct span value = request_header(c->request, "Nixie-Baseline");
    return value.n > 0 &&
           parameter_choice(value, "Nixie-Baseline", baselines, &c->api->errors) == 1;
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
    const bool wants_earlier = wants_earlier_letters(c);
    /* Access to a dead-letter queue gives none to the successes of its sources. */
    if (!call_is_valid(c) || (!wants_earlier && !call_require(c, ACTION_READ, g.source)))
        return;
    struct comparing *k = mem_alloc(sizeof *k);
    k->work = (struct work){.step = step, .release = release};
    keep(&k->queue, g.source);
    (wants_earlier ? diagnosis_begin_recent : diagnosis_begin)(&k->diagnosis, c->service, key,
                                                               call_queues(c));
    work_begin(c, &k->work);
}
