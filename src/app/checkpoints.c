#include "app/checkpoints.h"

#include "base/logging.h"
#include "service/service.h"

#include <inttypes.h>

static void work(struct loop_aside *a) {
    checkpointer_work(((struct checkpoints *)a)->checkpointer);
}

static void on_done(struct loop_aside *a) {
    struct checkpoints *c = (struct checkpoints *)a;
    const struct checkpointer_stats stats = checkpointer_stats(c->checkpointer);
    if (stats.written != c->reported.written)
        log_info("wrote a checkpoint of %" PRIu64 " bytes", stats.file_bytes);
    if (stats.failed != c->reported.failed)
        log_warn("cannot write a checkpoint: %s; the next start may take longer",
                 strerror(stats.error));
    c->reported = stats;
    c->is_working = false;
}

void checkpoints_turn(struct checkpoints *c, const struct service *s) {
    if (c->is_working || s->log == NULL || s->draining)
        return;
    if (c->checkpointer == NULL) {
        c->checkpointer = checkpointer_new(s->engine, s->log);
        c->aside = (struct loop_aside){.work = work, .done = on_done};
        const char *problem = checkpoint_use(s->engine).problem;
        if (problem != NULL)
            log_warn("the checkpoint was not used, because %s; the whole log was read", problem);
    }
    enum checkpointer_next next = checkpointer_turn(c->checkpointer, loop_now(s->loop));
    if (next == CHECKPOINTER_AGAIN)
        loop_again(s->loop);
    c->is_working = next == CHECKPOINTER_WORK;
    if (c->is_working)
        loop_aside(s->loop, &c->aside);
}

void checkpoints_release(struct checkpoints *c) {
    checkpointer_free(c->checkpointer);
}
