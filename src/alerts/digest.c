#include "alerts/digest.h"

#include "base/json_member.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { ENTRIES_MAX = 5, QUEUES_NAMED_MAX = 50, DETAIL_COUNT = 3 };

/* The members that an entry has only if all its causes agree on them. */
static const char *const detail_names[DETAIL_COUNT] = {"culprit", "versions", "trigger"};

bool alert_is_for_chat(const struct alert *a) {
    return a->format == ALERT_SLACK || a->format == ALERT_TEAMS;
}

bool digest_applies(const struct alert *a) {
    return (alert_is_about_causes(a->kind) || a->kind == ALERT_FAILING) && alert_is_for_chat(a);
}

/* -- the document ---------------------------------------------------------------------------- */

struct entry {
    const struct json *cause; /* the first with its title */
    struct span first_queue, last_queue;
    bool detail_differs[DETAIL_COUNT];
    uint64_t letters, retrying, queues;
};

struct digest {
    struct entry entries[ENTRIES_MAX];
    size_t count;
    uint64_t causes, merged;
};

static bool is_same_value(const struct json *a, const struct json *b) {
    if (a == NULL || b == NULL)
        return a == b;
    struct buf first = {.max = SIZE_MAX}, second = {.max = SIZE_MAX};
    json_dump(a, &first);
    json_dump(b, &second);
    const bool is_same = span_equal(buf_span(&first), buf_span(&second));
    buf_release(&first);
    buf_release(&second);
    return is_same;
}

static void add_cause(struct digest *d, struct span queue, const struct json *cause) {
    struct entry *entry = d->entries;
    while (entry < d->entries + d->count &&
           !span_equal(member_text(entry->cause, "title"), member_text(cause, "title")))
        entry++;
    if (entry == d->entries + ENTRIES_MAX)
        return;
    if (entry == d->entries + d->count)
        d->entries[d->count++] = (struct entry){.cause = cause, .first_queue = queue};
    else
        d->merged++;
    for (size_t i = 0; i < DETAIL_COUNT; i++)
        entry->detail_differs[i] |= !is_same_value(json_get(entry->cause, detail_names[i]),
                                                   json_get(cause, detail_names[i]));
    entry->retrying += (uint32_t)member_integer(cause, "retrying", 0);
    entry->letters += (uint32_t)member_integer(cause, "count", 0);
    entry->queues += !span_equal(entry->last_queue, queue);
    entry->last_queue = queue;
}

static void put_entry(struct json_writer *w, const struct entry *entry) {
    struct buf queues = {.max = SIZE_MAX};
    buf_add_span(&queues, entry->first_queue);
    if (entry->queues > 1)
        buf_printf(&queues, " and %" PRIu64 " more", entry->queues - 1);
    json_begin(w, '{');
    member_put_text(w, "distinction", buf_span(&queues));
    member_put_text(w, "title", member_text(entry->cause, "title"));
    for (size_t i = 0; i < DETAIL_COUNT; i++) {
        const struct json *detail = json_get(entry->cause, detail_names[i]);
        if (detail != NULL && !entry->detail_differs[i]) {
            json_name(w, detail_names[i]);
            json_put_value(w, detail);
        }
    }
    member_put_text(w, "link", member_text(entry->cause, "link"));
    member_put_number(w, "count", entry->letters);
    member_put_number(w, "retrying", entry->retrying);
    json_end(w, '}');
    buf_release(&queues);
}

/* Names each queue once. Its documents are consecutive. */
static void add_queue_names(struct json *const *documents, size_t count, struct buf *out) {
    size_t queues = 0;
    for (size_t i = 0; i < count; i++) {
        const struct span name = member_text(documents[i], "queue");
        if (i > 0 && span_equal(name, member_text(documents[i - 1], "queue")))
            continue;
        if (++queues > QUEUES_NAMED_MAX)
            continue;
        buf_add_str(out, i > 0 ? ", " : "");
        buf_add_span(out, name);
    }
    if (queues > QUEUES_NAMED_MAX)
        buf_printf(out, " and %zu more", queues - QUEUES_NAMED_MAX);
}

/* What a health alert says of its queue. A mute ends an incident too, but must not read as a recovery. */
static const char *const verdicts[] = {"failing", "stalled", "degraded", "recovered", "muted"};

static struct span verdict_of(const struct json *document) {
    static const char muted[] = "are muted";
    const struct span state = member_text(document, "state"),
                      summary = member_text(document, "summary");
    const size_t n = sizeof muted - 1;
    if (!span_equal_str(state, "healthy"))
        return state;
    return span_str(summary.n >= n && span_equal_str(span_of(summary.p + summary.n - n, n), muted)
                        ? "muted"
                        : "recovered");
}

/* "2 queues are failing: a, b; 1 queue is stalled: c" */
static void add_verdicts(struct json *const *documents, size_t count, struct buf *out) {
    struct json **matching = mem_alloc(count * sizeof(struct json *));
    const char *separator = "";
    for (size_t v = 0; v < sizeof verdicts / sizeof *verdicts; v++) {
        size_t n = 0;
        for (size_t i = 0; i < count; i++) {
            if (span_equal_str(verdict_of(documents[i]), verdicts[v]))
                matching[n++] = documents[i];
        }
        if (n == 0)
            continue;
        const bool is_recovery = strcmp(verdicts[v], "recovered") == 0;
        const char *one = is_recovery ? "queue has" : "queue is",
                   *many = is_recovery ? "queues have" : "queues are";
        buf_printf(out, "%s%zu %s %s: ", separator, n, n == 1 ? one : many, verdicts[v]);
        add_queue_names(matching, n, out);
        separator = "; ";
    }
    free(matching);
}

/* "3 incidents have opened: SUMMARY | SUMMARY | SUMMARY". Beyond a few, only the queues are named. A wave has pages or recoveries. */
static void add_incidents(struct json *const *documents, size_t count, struct buf *out) {
    const bool has_ended = span_equal_str(member_text(documents[0], "state"), "healthy");
    buf_printf(out, "%zu incidents have %s: ", count, has_ended ? "ended" : "opened");
    for (size_t i = 0; i < count && i < ENTRIES_MAX; i++) {
        buf_add_str(out, i > 0 ? " | " : "");
        buf_add_span(out, member_text(documents[i], "summary"));
    }
    if (count > ENTRIES_MAX) {
        buf_add_str(out, " | more in ");
        add_queue_names(documents + ENTRIES_MAX, count - ENTRIES_MAX, out);
    }
}

/* A queue's latest health alert replaces its earlier ones. Moves the remaining ones to the front, and returns their number. */
static size_t keep_latest(struct json **documents, size_t count) {
    struct span *queues = mem_alloc(count * sizeof *queues);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        struct json *document = documents[i];
        size_t k = 0;
        queues[kept] = member_text(document, "queue");
        while (!span_equal(queues[k], queues[kept]))
            k++;
        documents[i] = documents[k];
        documents[k] = document;
        kept += k == kept;
    }
    free(queues);
    return kept;
}

void digest_write(enum alert_kind kind, struct json **documents, size_t count, struct buf *out) {
    if (kind == ALERT_UNHEALTHY)
        count = keep_latest(documents, count);
    if (count == 1 && documents[0] != NULL) {
        json_dump(documents[0], out);
        return;
    }
    struct digest d = {0};
    for (size_t i = 0; i < count; i++) {
        const struct json *causes = member_array(documents[i], "causes");
        d.causes += (uint32_t)member_integer(documents[i], "causes_total", 0);
        for (size_t k = 0; k < json_count(causes); k++)
            add_cause(&d, member_text(documents[i], "queue"), json_at(causes, k));
    }
    struct buf summary = {.max = SIZE_MAX};
    if (kind == ALERT_UNHEALTHY) {
        add_verdicts(documents, count, &summary);
    } else if (kind == ALERT_OBJECTIVE) {
        add_incidents(documents, count, &summary);
    } else {
        buf_printf(&summary, "%" PRIu64 " %s in ", d.causes,
                   kind == ALERT_NEW_GROUP ? "new failure causes"
                   : kind == ALERT_FAILING ? "failing causes"
                                           : "resolved causes recurred");
        add_queue_names(documents, count, &summary);
    }
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    member_put_text(&w, "summary", buf_span(&summary));
    member_put_number(&w, "causes_total", d.causes > d.merged ? d.causes - d.merged : 0);
    json_name(&w, "causes");
    json_begin(&w, '[');
    for (size_t i = 0; i < d.count; i++)
        put_entry(&w, &d.entries[i]);
    json_end(&w, ']');
    json_end(&w, '}');
    buf_release(&summary);
}

/* -- the schedule ---------------------------------------------------------------------------- */

struct digest_sent {
    enum alert_kind kind;
    uint64_t receiver;
    int64_t at;
};

static const struct digest_sent *find_sent(const struct digest_schedule *s, enum alert_kind kind,
                                           uint64_t receiver) {
    for (size_t i = 0; i < s->count; i++) {
        if (s->items[i].kind == kind && s->items[i].receiver == receiver)
            return &s->items[i];
    }
    return NULL;
}

void digest_schedule_release(struct digest_schedule *s) {
    free(s->items);
}

void digest_schedule_advance(struct digest_schedule *s, int64_t now) {
    for (size_t i = s->count; i-- > 0;) {
        if (now < s->items[i].at || (now - s->items[i].at) / 1000 >= ALERT_CAUSES_SECONDS)
            s->items[i] = s->items[--s->count];
    }
}

bool digest_is_due(const struct digest_schedule *s, enum alert_kind kind, uint64_t receiver,
                   int64_t now) {
    const struct digest_sent *sent = find_sent(s, kind, receiver);
    return sent == NULL || sent->at == now;
}

void digest_note_sent(struct digest_schedule *s, enum alert_kind kind, uint64_t receiver,
                      int64_t now) {
    if (find_sent(s, kind, receiver) != NULL)
        return;
    s->items = mem_grow(s->items, (s->count + 1) * sizeof *s->items);
    s->items[s->count++] = (struct digest_sent){kind, receiver, now};
}
