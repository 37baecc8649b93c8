#include "doctor/live/error_queues.h"

#include "base/json_member.h"
#include "base/shell.h"
#include "engine/ambiguous.h"
#include "engine/masking.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "model/access.h"
#include "model/content/mask.h"
#include "model/dialect/mapping.h"
#include "model/dialect/proposal.h"
#include "model/dialect/republished.h"
#include "model/scope.h"

enum { LETTERS_MAX = 32, NAMES_MAX = 16, ROUND_BYTES_MAX = 8 << 20 };

struct names {
    struct span items[NAMES_MAX];
    size_t count;
};

struct sample {
    struct span queue; /* within its vhost */
    const struct json *mapping;
    const struct policy_texts *texts;
    struct span permitted; /* the caller's queue patterns */
    struct dialect_proposal proposal;
    struct names handlers, candidates;
    struct names unlisted; /* the candidates that allow_from omits */
    bool lacks_origin;
    struct arena memory;
};

static void add_name(struct sample *s, struct names *names, struct span name) {
    if (name.n == 0 || name.n > LIMIT_QUEUE_NAME || !span_is_utf8(name))
        return;
    for (size_t i = 0; i < names->count; i++)
        if (span_equal(names->items[i], name))
            return;
    if (names->count < NAMES_MAX)
        names->items[names->count++] = span_of(arena_copy(&s->memory, name.p, name.n), name.n);
}

/* `m` is masked. */
static void examine(struct sample *s, const struct message_view *m) {
    struct message_new content = {.headers = m->headers};
    if (m->payload.p != NULL)
        content.payload = m->payload;
    struct republished r;
    republished_init(&r, s->queue, s->mapping, &content);
    if (!r.is_queue_listed && !span_equal_str(r.handler, MASK_PLACEHOLDER))
        add_name(s, &s->handlers, r.handler);
    for (size_t i = 0; i < m->candidate_count; i++) {
        struct span vhost, name;
        scope_split(m->candidates[i], &vhost, &name);
        if (!queue_patterns_match(s->permitted, m->candidates[i]))
            continue;
        if (policy_admits(s->texts, m->candidates[i]))
            add_name(s, &s->candidates, name);
        else
            add_name(s, &s->unlisted, m->candidates[i]);
    }
    s->lacks_origin |= m->source.n == 0;
    unsigned known = 1U << DIALECT_PARTITION | 1U << DIALECT_OFFSET | 1U << DIALECT_TIMESTAMP |
                     1U << DIALECT_ATTEMPTS;
    if (m->source.n > 0)
        known |= 1U << DIALECT_TOPIC | 1U << DIALECT_CONSUMER;
    if (!span_equal_str(m->error, "parked"))
        known |= 1U << DIALECT_ERROR_CLASS | 1U << DIALECT_ERROR | 1U << DIALECT_TRACE;
    dialect_proposal_add(&s->proposal, &r.view.letter, known);
    republished_release(&r);
}

/* Only the user knows a handler's queue. */
static void put_table(const struct names *handlers, struct json_writer *w) {
    struct buf table = {.max = SIZE_MAX};
    for (size_t i = 0; i < handlers->count; i++) {
        buf_add_byte(&table, i == 0 ? '{' : ',');
        struct json_writer name;
        json_writer_init(&name, &table);
        json_put_string(&name, handlers->items[i]);
        buf_add_str(&table, ":\"QUEUE\"");
    }
    buf_add_byte(&table, '}');
    json_name(w, "queues");
    json_put_raw(w, buf_span(&table));
    buf_release(&table);
}

/* Writes the members that the mapping lacks. False if there are none. */
static bool write_proposal(const struct sample *s, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    const size_t start = out->n;
    for (enum dialect_field field = 0; field < DIALECT_MAPPED_COUNT; field++) {
        const struct proposed_field *f = &s->proposal.fields[field];
        if (f->name[0] == '\0')
            continue;
        json_name(&w, dialect_mapping_option(field, f->is_in_body));
        json_put_str(&w, f->name);
    }
    if (s->proposal.unwrap[0] != '\0') {
        json_name(&w, "unwrap");
        json_put_str(&w, s->proposal.unwrap);
    }
    if (s->lacks_origin && s->handlers.count > 0)
        put_table(&s->handlers, &w);
    const bool has_members = out->n > start;
    json_end(&w, '}');
    return has_members;
}

static void report_mapping(struct doctor_round *d, struct span name, const struct sample *s) {
    struct buf fact = {.max = SIZE_MAX}, fix = {.max = SIZE_MAX}, setting = {.max = SIZE_MAX};
    const bool is_ambiguous = s->candidates.count > 0;
    buf_add_str(&fact, is_ambiguous ? "letters have an ambiguous origin: "
                                    : "letters seem to have fields that are not mapped");
    for (size_t i = 0; i < s->candidates.count; i++) {
        buf_add_str(&fact, i > 0 ? " or " : "");
        buf_add_span(&fact, s->candidates.items[i]);
    }
    buf_add_str(&setting, "error_mapping=");
    const bool has_proposal = write_proposal(s, &setting);
    if (!has_proposal)
        buf_add_str(
            &fix,
            "let each consumer name its queue in a header, declare that in error_mapping, and run ");
    else if (s->lacks_origin && s->handlers.count > 0)
        buf_add_str(&fix, "name the queue of each handler: ");
    buf_add_str(&fix, "nixie queues ");
    shell_put_argument(&fix, name);
    if (has_proposal) {
        buf_add_str(&fix, " --set ");
        shell_put_argument(&fix, buf_span(&setting));
    }
    buf_add_str(&fix, " --adopt");
    const struct finding f = {.code = "D172",
                              .severity = SEVERITY_INFO,
                              .is_advisory = true,
                              .queue = name,
                              .fact = buf_span(&fact),
                              .fix = buf_span(&fix)};
    if (is_ambiguous || has_proposal)
        d->found(d->ctx, &f);
    buf_release(&fact);
    buf_release(&fix);
    buf_release(&setting);
}

static void report_unlisted(struct doctor_round *d, struct span name,
                            const struct names *unlisted) {
    struct buf fact = {.max = SIZE_MAX};
    buf_add_str(&fact, "letters have no origin, because allow_from omits ");
    for (size_t i = 0; i < unlisted->count; i++) {
        buf_add_str(&fact, i > 0 ? " and " : "");
        buf_add_span(&fact, unlisted->items[i]);
    }
    const struct finding f = {
        .code = "D175",
        .severity = SEVERITY_INFO,
        .is_advisory = true,
        .queue = name,
        .fact = buf_span(&fact),
        .fix = span_str(
            "list every queue whose consumers park messages here, and redrive these letters with --to")};
    if (unlisted->count > 0)
        d->found(d->ctx, &f);
    buf_release(&fact);
}

static void check_mapping(struct doctor_round *d, struct span name,
                          const struct policy_texts *texts, const struct json *mapping) {
    struct sample s = {.mapping = mapping, .texts = texts, .permitted = d->permitted};
    struct span vhost;
    scope_split(name, &vhost, &s.queue);
    uint64_t ids[LETTERS_MAX];
    const size_t count = engine_parked_sample(d->engine, name, ids, LETTERS_MAX);
    for (size_t i = 0; i < count && d->sample_bytes < ROUND_BYTES_MAX; i++) {
        struct message_view m;
        if (!engine_prefetch_next(d->engine, ids + i, count - i, PREFETCH_VIEW) ||
            engine_message_in_parts(d->engine, name, ids[i], &m, NULL) != OK)
            break;
        d->sample_bytes += m.payload.n + m.headers.n;
        engine_mask(d->engine, &m);
        examine(&s, &m);
    }
    report_mapping(d, name, &s);
    report_unlisted(d, name, &s.unlisted);
    arena_release(&s.memory);
}

static void report_table_entry(struct doctor_round *d, struct span name, struct span listed,
                               const char *problem, const char *fix) {
    struct buf fact = {.max = SIZE_MAX};
    buf_printf(&fact, "error_mapping.queues names %.*s, which %s: its letters get no origin",
               (int)listed.n, (const char *)listed.p, problem);
    const struct finding f = {.code = "D174",
                              .severity = SEVERITY_WARN,
                              .queue = name,
                              .fact = buf_span(&fact),
                              .fix = span_str(fix)};
    d->found(d->ctx, &f);
    buf_release(&fact);
}

/* A policy may name a queue that is created later, so this is no error of the policy. */
static void check_table(struct doctor_round *d, struct span name, const struct policy_texts *texts,
                        const struct json *table) {
    struct span vhost, own;
    scope_split(name, &vhost, &own);
    struct buf scoped = {.max = SIZE_MAX};
    for (size_t i = 0; i < json_count(table); i++) {
        const struct span listed = json_string(json_member_at(table, i));
        const bool is_name = scope_name(vhost, listed, &scoped);
        if (is_name && !queue_patterns_match(d->permitted, buf_span(&scoped)))
            continue;
        struct queue_view q;
        if (!is_name || engine_queue_brief(d->engine, buf_span(&scoped), &q) != OK ||
            q.deleted_at != 0)
            report_table_entry(
                d, name, listed, "does not exist",
                "correct the name and run nixie queues with --adopt, or create the queue");
        else if (!policy_admits(texts, buf_span(&scoped)))
            report_table_entry(d, name, listed, "allow_from omits", "add the queue to allow_from");
    }
    buf_release(&scoped);
}

static void report_unmasked(struct doctor_round *d, struct span name) {
    if (!d->has_sought_masks)
        d->has_masks = engine_has_masks(d->engine);
    d->has_sought_masks = true;
    const struct finding f = {
        .code = "D173",
        .severity = SEVERITY_INFO,
        .is_advisory = true,
        .queue = name,
        .fact = span_str(
            "other queues have masks, but this error queue shows a letter of unknown origin unmasked"),
        .fix = span_str(
            "list the queues whose consumers park messages here in allow_from, or set a mask")};
    if (d->has_masks)
        d->found(d->ctx, &f);
}

void round_check_error_queue(struct doctor_round *d, struct span name) {
    struct queue_view q;
    if (engine_queue_brief(d->engine, name, &q) != OK || !q.effective->is_error_queue)
        return;
    struct json *extensions = json_parse_stored(q.texts->extensions);
    const struct json *mapping = json_get(extensions, "error_mapping");
    check_mapping(d, name, q.texts, mapping);
    check_table(d, name, q.texts, json_get(mapping, "queues"));
    if (q.texts->allow_from.n == 0 && json_count(json_get(extensions, "mask")) == 0)
        report_unmasked(d, name);
    json_free(extensions);
}
