#include "protocols/otlp/matcher.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* Enough of an exception to compare it with a later one of the same span. */
struct summary {
    bool is_present;
    uint64_t root_cause, rank;
};

/* A span that has arrived or whose message a log has named, or the best logged exception of any other span. */
struct otlp_entry {
    struct hash_link link; /* first */
    TAILQ_ENTRY(otlp_entry) order;
    struct span_context context;
    uint64_t credential;
    int64_t expires_at;
    size_t bytes;
    struct summary best;
    struct otlp_target target;        /* of a span */
    struct otlp_exception *exception; /* of a log; NULL for a span */
    uint8_t data[];                   /* the exception and the texts */
};

static struct summary summarize(const struct otlp_exception *e) {
    if (e == NULL)
        return (struct summary){0};
    return (struct summary){.is_present = true,
                            .root_cause = hash64(e->message, hash64(e->type, 0)),
                            .rank = otlp_exception_rank(e)};
}

static bool outranks(struct summary a, struct summary b) {
    return !b.is_present || a.rank >= b.rank;
}

/* -- the stores ------------------------------------------------------------------------------ */

static uint64_t hash_of(const struct otlp_matcher *m, const struct span_context *c,
                        uint64_t credential) {
    return hash64(span_of(c, sizeof *c), m->seed ^ credential);
}

static struct otlp_entry *find(const struct otlp_matcher *m, const struct span_context *c,
                               uint64_t credential) {
    struct hash_link *link = hash_table_first(&m->table, hash_of(m, c, credential));
    for (; link != NULL; link = hash_table_next(link)) {
        struct otlp_entry *entry = (struct otlp_entry *)link;
        if (entry->credential == credential && memcmp(&entry->context, c, sizeof *c) == 0)
            return entry;
    }
    return NULL;
}

static void forget(struct otlp_matcher *m, struct otlp_store *store, struct otlp_entry *entry) {
    TAILQ_REMOVE(&store->entries, entry, order);
    store->bytes -= entry->bytes;
    hash_table_remove(&m->table, &entry->link);
    free(entry);
}

static struct span copy_text(uint8_t **to, struct span text) {
    if (text.n > 0)
        text.p = memcpy(*to, text.p, text.n);
    *to += text.n;
    return text;
}

static struct otlp_entry *new_entry(size_t data_bytes) {
    struct otlp_entry *entry = mem_alloc(sizeof *entry + data_bytes);
    entry->bytes = sizeof *entry + data_bytes;
    return entry;
}

static struct otlp_entry *new_span_entry(const struct otlp_target *t) {
    struct otlp_entry *entry = new_entry(t->message_id.n + t->destination.n);
    uint8_t *to = entry->data;
    entry->target = *t;
    entry->target.message_id = copy_text(&to, t->message_id);
    entry->target.destination = copy_text(&to, t->destination);
    return entry;
}

static struct otlp_entry *new_log_entry(const struct otlp_exception *e) {
    struct otlp_entry *entry = new_entry(sizeof *e + e->type.n + e->message.n + e->stacktrace.n +
                                         e->worker.n + e->worker_version.n);
    struct otlp_exception *copy = entry->exception = memcpy(entry->data, e, sizeof *e);
    uint8_t *to = entry->data + sizeof *e;
    copy->type = copy_text(&to, e->type);
    copy->message = copy_text(&to, e->message);
    copy->stacktrace = copy_text(&to, e->stacktrace);
    copy->worker = copy_text(&to, e->worker);
    copy->worker_version = copy_text(&to, e->worker_version);
    return entry;
}

static void remember(struct otlp_matcher *m, struct otlp_entry *entry, const struct otlp_record *r,
                     uint64_t credential, struct summary best, int64_t now) {
    const bool is_span = entry->exception == NULL;
    struct otlp_store *store = is_span ? &m->spans : &m->logs;
    entry->context = r->context;
    entry->credential = credential;
    entry->best = best;
    entry->expires_at = now + (is_span ? OTLP_SPAN_KEPT_MS : OTLP_LOG_KEPT_MS);
    for (; store->bytes + entry->bytes > OTLP_STORE_BYTES_MAX; store->dropped++)
        forget(m, store, TAILQ_FIRST(&store->entries));
    TAILQ_INSERT_TAIL(&store->entries, entry, order);
    store->bytes += entry->bytes;
    hash_table_add(&m->table, &entry->link, hash_of(m, &r->context, credential));
}

static int64_t expire(struct otlp_matcher *m, struct otlp_store *store, int64_t now) {
    struct otlp_entry *entry = TAILQ_FIRST(&store->entries);
    while (entry != NULL && entry->expires_at <= now) {
        struct otlp_entry *next = TAILQ_NEXT(entry, order);
        m->without_span += entry->exception != NULL;
        forget(m, store, entry);
        entry = next;
    }
    return entry != NULL ? entry->expires_at : TIME_NEVER;
}

/* -- matching -------------------------------------------------------------------------------- */

static enum err report(struct otlp_matcher *m, const struct otlp_sender *sender,
                       const struct otlp_target *t, const struct otlp_exception *e) {
    if (!otlp_target_is_known(t)) {
        m->without_id++;
        return OK;
    }
    const enum err result = sender->report(sender->ctx, t, e);
    m->reported += result == OK;
    return result;
}

static enum err add_to_span(struct otlp_matcher *m, const struct otlp_sender *sender,
                            struct otlp_entry *span, const struct otlp_record *r) {
    const struct summary summary = summarize(r->exception);
    if (!summary.is_present)
        return OK;
    const bool is_better = outranks(summary, span->best);
    const bool is_new =
        is_better && (!span->best.is_present || summary.root_cause != span->best.root_cause);
    const enum err result = is_new ? report(m, sender, &span->target, r->exception) : OK;
    m->duplicates += !is_new;
    if (result == OK && is_better)
        span->best = summary;
    return result;
}

/* `r` is the span, or a log that names its message and stands in for it. `log` is the span's waiting exception, or NULL. */
static enum err add_span(struct otlp_matcher *m, const struct otlp_sender *sender,
                         struct otlp_entry *log, const struct otlp_record *r, int64_t now) {
    const struct otlp_exception *e =
        r->exception == NULL && log != NULL ? log->exception : r->exception;
    const enum err result = e != NULL ? report(m, sender, &r->target, e) : OK;
    if (result != OK)
        return result;
    const struct summary best = summarize(e);
    if (log != NULL) {
        m->duplicates += r->exception != NULL;
        forget(m, &m->logs, log);
    }
    if (span_context_is_valid(&r->context))
        remember(m, new_span_entry(&r->target), r, sender->credential, best, now);
    return OK;
}

static void add_waiting_log(struct otlp_matcher *m, uint64_t credential, struct otlp_entry *earlier,
                            const struct otlp_record *r, int64_t now) {
    assert(r->exception != NULL);
    const struct summary summary = summarize(r->exception);
    if (earlier != NULL) {
        m->duplicates++;
        if (!outranks(summary, earlier->best))
            return;
        forget(m, &m->logs, earlier);
    }
    remember(m, new_log_entry(r->exception), r, credential, summary, now);
}

enum err otlp_matcher_add(struct otlp_matcher *m, const struct otlp_record *r,
                          const struct otlp_sender *sender, int64_t now) {
    if (r->is_outranked) {
        m->duplicates++;
        return OK;
    }
    struct otlp_entry *entry = find(m, &r->context, sender->credential);
    const bool has_target = r->is_span || r->target.message_id.n > 0;
    if (entry != NULL && entry->exception == NULL) {
        if (!has_target || span_equal(r->target.message_id, entry->target.message_id))
            return add_to_span(m, sender, entry, r);
        if (!r->is_span)
            return report(m, sender, &r->target, r->exception);
        forget(m, &m->spans, entry); /* a log within this span named another message */
        entry = NULL;
    }
    if (has_target) /* a log's span never arrives if it was not sampled */
        return add_span(m, sender, entry, r, now);
    if (span_context_is_valid(&r->context))
        add_waiting_log(m, sender->credential, entry, r, now);
    else
        m->without_span++;
    return OK;
}

int64_t otlp_matcher_expire(struct otlp_matcher *m, int64_t now) {
    const int64_t spans = expire(m, &m->spans, now), logs = expire(m, &m->logs, now);
    return MIN(spans, logs);
}

void otlp_matcher_init(struct otlp_matcher *m, uint64_t seed) {
    *m = (struct otlp_matcher){.seed = seed};
    TAILQ_INIT(&m->spans.entries);
    TAILQ_INIT(&m->logs.entries);
}

void otlp_matcher_release(struct otlp_matcher *m) {
    (void)otlp_matcher_expire(m, TIME_NEVER);
    hash_table_release(&m->table);
}
