#include "app/recover.h"

#include "base/clock.h"
#include "base/notify.h"
#include "engine/checkpoint.h"
#include "engine/upkeep.h"
#include "log/record.h"

#include <inttypes.h>
#include <stdio.h>

/* systemd ends what takes too long to start, unless it hears that it goes on. */
#define TELL_US (5 * 1000 * 1000)
#define TELL_LOOK 64 /* records between two looks at the clock */

struct recovery {
    struct log_reader engine;
    uint64_t cleaned; /* number of the newest segment that was cleaned */
    uint64_t records;
    int64_t told_us;
};

static void tell_progress(struct recovery *v) {
    int64_t now_us = clock_monotonic_us();
    if (now_us - v->told_us < TELL_US)
        return;
    v->told_us = now_us;
    char text[128];
    snprintf(text, sizeof text,
             "EXTEND_TIMEOUT_USEC=60000000\nSTATUS=reading the log: %" PRIu64 " records so far",
             v->records);
    notify(text);
}

static enum err read_record(void *ctx, const struct log_record *r) {
    struct recovery *v = ctx;
    uint64_t number;
    if (v->records++ % TELL_LOOK == 0)
        tell_progress(v);
    if (r->type == RECORD_CLEANED && record_cleaned_get(r->meta, &number) == OK)
        v->cleaned = number;
    return v->engine.record(v->engine.ctx, r);
}

/* A segment goes only when a later one says that it was cleaned: a copy that took the later one before
 * that, and the older one after it, lacks what was carried from the one to the other. */
static bool misses_segment(const struct recovery *v, const struct log_findings *f,
                           struct log_trouble *ret_trouble) {
    if (f->first_segment <= v->cleaned + 1)
        return false;
    snprintf(ret_trouble->text, sizeof ret_trouble->text,
             "segment-%016" PRIu64 " is missing: it contained live data (copied while a server was "
             "running?); restore the directory from a backup",
             f->first_segment - 1);
    return true;
}

static enum err run_recovery(struct engine *e, const struct log_config *config,
                             bool may_use_checkpoint, struct log **ret_log,
                             struct log_findings *ret_findings, struct log_trouble *ret_trouble) {
    struct recovery v = {.engine = engine_reader(e)};
    const struct log_reader reader = {.ctx = &v, .record = read_record};
    enum err r = may_use_checkpoint
                     ? checkpoint_open_log(e, config, &reader, ret_log, ret_findings, ret_trouble)
                 : ret_log ? log_open(config, &reader, ret_log, ret_findings, ret_trouble)
                           : log_check(config, &reader, ret_findings, ret_trouble);
    if (r != OK)
        return r;
    if (misses_segment(&v, ret_findings, ret_trouble))
        return ERR_CORRUPT;
    if (engine_is_whole(e))
        return OK;
    snprintf(ret_trouble->text, sizeof ret_trouble->text,
             "the log refers to unknown messages or queues; restore the directory from a backup");
    return ERR_CORRUPT;
}

enum err recover(struct engine *e, const struct log_config *config, struct log **ret_log,
                 struct log_findings *ret_findings, struct log_trouble *ret_trouble) {
    return run_recovery(e, config, false, ret_log, ret_findings, ret_trouble);
}

enum err recover_to_serve(struct engine *e, const struct log_config *config, struct log **ret_log,
                          struct log_findings *ret_findings, struct log_trouble *ret_trouble) {
    struct log_config tolerant = *config;
    tolerant.tolerates_damage = true;
    return run_recovery(e, &tolerant, true, ret_log, ret_findings, ret_trouble);
}
