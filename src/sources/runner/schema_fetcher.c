/* Fetches the schemas that the engine lists as missing, one at a time. Collecting never waits for it. */
#include "sources/runner/runner.h"

#include "base/logging.h"
#include "base/mem.h"
#include "engine/schemas.h"
#include "model/schema/decode_limits.h"
#include "model/schema/payload.h"
#include "sources/registry.h"

#include <stdio.h>
#include <stdlib.h>

struct schema_fetcher {
    struct source_session session; /* first */
    struct runner *runner;
    char id[SCHEMA_ID_BYTES_MAX + 1];
    struct buf schema;
    bool is_registry_available;
};

static bool fetch(struct source_session *s) {
    struct schema_fetcher *f = (struct schema_fetcher *)s;
    return registry_fetch(&s->context, f->id, &f->schema, &f->is_registry_available);
}

/* A failure does not put the source in the failing state: a malformed payload can name any id. */
static void record_result(struct schema_fetcher *f) {
    struct source_session *s = &f->session;
    int64_t now = service_now(s->service);
    source_text_copy(f->is_registry_available ? "" : s->context.error, f->runner->registry_warning);
    if (s->is_ok) {
        engine_schema_store(s->service->engine, now, f->runner->name, f->id, buf_span(&f->schema));
    } else {
        char error[SOURCE_TEXT_MAX];
        if (f->schema.n > 0 && f->schema.p[0] == PAYLOAD_JSON) /* only edits need its text */
            engine_schema_store(s->service->engine, now, f->runner->name, f->id,
                                span_of(f->schema.p, 1));
        source_text_copy(s->context.error, error);
        engine_schema_fail(s->service->engine, now, f->runner->name, f->id, error);
        if (s->errors++ == 0)
            log_warn("source %s: schema %s: %s", s->definition->name, f->id, error);
    }
    buf_release(&f->schema);
}

void schema_fetcher_turn(struct schema_fetcher *f) {
    struct source_session *s = &f->session;
    /* A closing runner's result may come from a registry that the source no longer uses. */
    if (source_session_reap(s) && !f->runner->is_closing)
        record_result(f);
    if (s->is_busy || f->runner->is_closing || sources_are_disabled(s->service))
        return;
    const char *id =
        engine_schema_missing(s->service->engine, service_now(s->service), f->runner->name);
    if (id != NULL) {
        snprintf(f->id, sizeof f->id, "%s", id);
        source_session_start(s, fetch);
    }
}

void schema_fetcher_new(struct runner *runner) {
    struct schema_fetcher *f = mem_alloc(sizeof *f);
    source_session_init(&f->session, runner->service, runner->definition);
    f->runner = runner;
    buf_init(&f->schema, SIZE_MAX);
    runner->fetcher = f;
    runner->sessions[PART_FETCHER] = &f->session;
}

void schema_fetcher_free(struct schema_fetcher *f) {
    source_session_join(&f->session);
    buf_release(&f->schema);
    free(f);
}
