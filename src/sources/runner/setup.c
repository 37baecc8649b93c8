#include "sources/runner/setup.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "model/dialect/mapping.h"
#include "sources/dialects.h"
#include "sources/inspection.h"
#include "sources/stored_record.h"

#include <stdlib.h>

enum { EXAMINED_MAX = 5, RECEIVE_WAIT_MS = 100 };

static void examine(struct dialect_proposal *p, const struct source_config *config,
                    const struct message_view *m) {
    struct source_record record;
    char *memory = stored_record_copy(m, true, &record);
    if (record.origin.read_from.n > 0 && !record.origin.is_incomplete &&
        !record.origin.is_outbox_row)
        source_dialect_propose(config, &record, p);
    free(memory);
}

bool setup_read_stored(struct dialect_proposal *p, struct engine *e,
                       const struct source_definition *d) {
    uint64_t ids[EXAMINED_MAX];
    size_t count = 0;
    engine_list(e, span_str(d->name), &(struct list){.state = STATE_DEAD, .limit = EXAMINED_MAX},
                ids, &count);
    bool has_read = false;
    for (size_t i = 0; i < count; i++) {
        struct message_view m;
        if (!engine_prefetch(e, &ids[i], 1, PREFETCH_ALL) || engine_letter(e, ids[i], &m) != OK)
            continue;
        examine(p, &d->config, &m);
        has_read = true;
    }
    return has_read;
}

void setup_read_broker(struct dialect_proposal *p, const struct connector *connector,
                       const struct source_context *context, int wait_ms,
                       struct source_batch *batch) {
    struct source_config config = *context->config;
    config.copies = true;
    config.live.count = 0;
    struct source_context own = *context;
    own.config = &config;
    own.is_preview = true;
    const int64_t deadline = clock_awake_ms() + wait_ms;
    void *reader = connector->reader_open(&own, NULL, 0);
    if (reader == NULL)
        return;
    const struct source_demand demand = {.dead = EXAMINED_MAX};
    while (batch->items.n == 0 && clock_awake_ms() < deadline && !source_is_stopping(context) &&
           connector->receive(reader, demand, RECEIVE_WAIT_MS, batch))
        continue;
    connector->reader_close(reader);
    (void)source_batch_seal(batch);
    for (size_t i = 0; i < batch->intake.count && i < EXAMINED_MAX; i++) {
        const struct source_item *item = &batch->intake.items[i];
        const struct message_view m = {.key = item->key,
                                       .payload = item->payload,
                                       .envelope = item->envelope,
                                       .provenance = item->provenance,
                                       .error_class = item->error_class,
                                       .error = item->error,
                                       .detail = item->detail};
        examine(p, context->config, &m);
    }
}

void setup_report(const struct dialect_proposal *p, struct source_report *report) {
    struct buf options = {.max = SIZE_MAX};
    for (size_t i = 0; i < DIALECT_MAPPED_COUNT; i++) {
        const struct proposed_field *f = &p->fields[i];
        if (f->name[0] != '\0')
            buf_printf(&options, " --option %s=%s",
                       dialect_mapping_option((enum dialect_field)i, f->is_in_body), f->name);
    }
    if (p->unwrap[0] != '\0')
        buf_printf(&options, " --option unwrap=%s", p->unwrap);
    if (options.n > 0)
        source_report_note(
            report, false,
            "The letters seem to have fields that are not mapped. To use them, add the source with --replace and "
            "these options, and run nixie source remap:%.*s",
            (int)options.n, (const char *)options.p);
    buf_release(&options);
}

static void report_destination(const struct source_config *config,
                               const struct source_destination *d, struct source_report *report) {
    if (!source_names_match(config->allow, d->topic))
        source_report_option(report, "queues", "names %.*s, which matches no pattern in `allow`.",
                             (int)d->topic.n, (const char *)d->topic.p);
    enum source_finding kind;
    const char *text;
    for (struct span rest = buf_span(&d->findings); finding_next(&rest, &kind, &text);)
        if (kind == FINDING_MISSING)
            source_report_option(report, "queues", "names %.*s. %s", (int)d->topic.n,
                                 (const char *)d->topic.p, text);
}

void setup_check_queues(struct source_session *s, struct source_report *report) {
    const struct source_config *config = &s->definition->config;
    const struct connector *connector = s->definition->connector;
    const size_t count = json_count(config->queues);
    if (count == 0)
        return;
    struct source_destination *all = mem_alloc(count * sizeof *all);
    for (size_t i = 0; i < count; i++)
        all[i] =
            (struct source_destination){.topic = json_string(json_member_at(config->queues, i)),
                                        .original_offset = -1,
                                        .findings.max = SIZE_MAX};
    if (!source_session_connect(s, connector->writer_open, connector->writer_close) ||
        !connector->inspect(s->handle, all, count))
        source_report_option(report, "queues", "could not be checked: %s", s->context.error);
    source_session_disconnect(s, connector->writer_close);
    for (size_t i = 0; i < count; i++) {
        report_destination(config, &all[i], report);
        buf_release(&all[i].findings);
    }
    free(all);
}
