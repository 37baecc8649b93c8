#include "api/sources/send_check.h"

#include "api/dead_letters/job_view.h"
#include "api/sources/sources.h"
#include "api/view.h"
#include "api/work.h"
#include "base/kept.h"
#include "base/mem.h"
#include "base/number.h"
#include "engine/send_targets.h"
#include "engine/sources.h"

#include <stdlib.h>

void send_check_begin(struct send_check *check, struct service *s, struct span queue,
                      const struct send_targets *targets) {
    struct source_definition *d =
        targets && targets->first ? source_definition_load(s->engine, queue) : NULL;
    check->can_have_duplicates = d && !d->connector->is_log;
    if (d)
        check->request = source_request_plan(s, d, targets);
}

bool send_check_poll(struct send_check *check, struct job_warnings *warnings) {
    if (check->request && !source_request_poll(check->request, &check->reply))
        return false;
    struct buf *notes = &check->notes;
    buf_init(notes, SIZE_MAX);
    buf_add_span(notes, check->reply.notes);
    if (check->possible_duplicates > 0)
        buf_printf(
            notes,
            "%s{\"code\":\"possible_duplicate\",\"message\":\"%s of these letters may have been collected twice; the filter possible_duplicate:no excludes such letters\"}",
            notes->n > 0 ? "," : "", number_grouped(check->possible_duplicates).text);
    warnings->notes = buf_span(notes);
    warnings->broker_error = check->reply.error;
    return true;
}

void send_check_write(const struct send_check *check, struct json_writer *w) {
    json_name(w, "topics");
    json_begin(w, '[');
    json_put_raw(w, check->reply.topics);
    json_end(w, ']');
}

void send_check_release(struct send_check *check) {
    source_request_release(check->request);
    buf_release(&check->notes);
}

/* -- one letter ---------------------------------------------------------------------------------- */

struct letter_check {
    struct work work; /* first */
    struct send_check check;
    struct kept queue;
    uint64_t id;
    bool has_source;
    struct buf preview;
    struct job_view job; /* only for its warnings */
};

static bool step(struct work *work) {
    struct letter_check *k = (struct letter_check *)work;
    if (!send_check_poll(&k->check, &k->job.warnings))
        return false;
    struct json_writer w;
    json_writer_init(&w, work->reply.body);
    json_begin(&w, '{');
    view_flag(&w, "dry_run", true);
    view_number(&w, "id", k->id);
    view_flag(&w, "outbound", k->job.is_outbound);
    if (k->has_source)
        send_check_write(&k->check, &w);
    view_warnings(&k->job, &w);
    if (k->preview.n > 0)
        json_put_raw(&w, buf_span(&k->preview));
    json_end(&w, '}');
    return true;
}

static void release(struct work *work) {
    struct letter_check *k = (struct letter_check *)work;
    send_check_release(&k->check);
    buf_release(&k->preview);
    free(k);
}

void send_check_reply(struct call *c, const struct message_view *letter,
                      const struct send_targets *targets, struct span preview) {
    struct letter_check *k = mem_alloc(sizeof *k);
    k->work = (struct work){.step = step, .release = release, .is_scan = true};
    k->id = letter->id;
    buf_init(&k->preview, preview.n);
    buf_add_span(&k->preview, preview);
    keep(&k->queue, letter->queue);
    struct source_view source;
    struct source_origin origin;
    k->has_source = engine_source(call_engine(c), kept(&k->queue), &source);
    k->job.is_outbound = targets->first != NULL;
    k->job.warnings = (struct job_warnings){
        .queue = kept(&k->queue), .is_source_paused = k->job.is_outbound && source.is_paused};
    k->check.possible_duplicates =
        source_origin_unpack(letter->provenance, &origin) && origin.is_possible_duplicate;
    send_check_begin(&k->check, c->service, kept(&k->queue), targets);
    work_begin(c, &k->work);
}
