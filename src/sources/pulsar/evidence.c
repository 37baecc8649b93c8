/* The admin API reports any subscription's cursor. The binary protocol reports it only to a consumer, so without admin-url
 * Nixie briefly joins the subscription, without permits (docs/design/sources.md#limited-access). */
#include "sources/pulsar/evidence.h"

#include "base/percent.h"
#include "sources/pulsar/record.h"
#include "sources/pulsar/writer.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* The entry is -1 before a ledger's first one. */
struct position {
    int64_t ledger, entry;
};

/* cohort->state is an array of these. */
struct partition {
    int64_t number; /* -1: the topic has no partitions */
    struct position start, end;
    bool has_start, has_end, was_read, is_passed;
    int64_t expired; /* the subscription's count of expired messages at the first reading */
};

struct reading {
    struct position cursor, last;
    int64_t backlog;
    int64_t expired; /* these two only from the admin API */
    bool lacks_consumer;
};

struct observation {
    struct pulsar_writer *writer;
    struct source_cohort *cohort;
    struct pulsar_connection *pool;
    char topic[PULSAR_NAME_SIZE], partition[PULSAR_NAME_SIZE + 32], subscription[PULSAR_NAME_SIZE];
};

static bool is_before(struct position a, struct position b) {
    return a.ledger != b.ledger ? a.ledger < b.ledger : a.entry < b.entry;
}

static struct position position_at(int64_t ledger, int64_t entry) {
    return (struct position){ledger, MIN(MAX(entry, -1), INT32_MAX)};
}

/* Returns false. */
__attribute__((format(printf, 3, 4))) static bool conclude(const struct observation *o,
                                                           enum evidence evidence,
                                                           const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(o->cohort->reason, sizeof o->cohort->reason, format, args);
    va_end(args);
    o->cohort->evidence = evidence;
    return false;
}

static bool conclude_missing(const struct observation *o) {
    return conclude(o, EVIDENCE_UNAVAILABLE, "%s has no subscription %s", o->partition,
                    o->subscription);
}

/* -- reading a cursor ------------------------------------------------------------------------ */

/* Returns the text after LEDGER:ENTRY, or NULL. */
static const char *parse_position(const char *text, struct position *ret) {
    char *end;
    const int64_t ledger = strtoll(text, &end, 10);
    if (*end != ':')
        return NULL;
    *ret = position_at(ledger, strtoll(end + 1, &end, 10));
    return end;
}

static const char *text_of(const struct json *object, const char *member) {
    const struct json *text = json_get(object, member);
    return json_is(text, JSON_STRING) ? (const char *)json_string(text).p : "";
}

/* A delayed or unfinished message holds the cursor. Later acknowledgements are listed as "[(3:6..3:8],(3:9..3:12]]". */
static bool ranges_contain_cohort(const char *ranges, const struct partition *p) {
    struct position after, last;
    while (ranges != NULL && (ranges = strchr(ranges, '(')) != NULL) {
        ranges = parse_position(ranges + 1, &after);
        if (ranges != NULL && strncmp(ranges, "..", 2) == 0 &&
            parse_position(ranges + 2, &last) != NULL && is_before(after, p->start) &&
            !is_before(last, p->end))
            return true;
    }
    return false;
}

static int64_t counter_of(const struct json *object, const char *member) {
    const struct json *v = json_get(object, member);
    return json_is(v, JSON_INTEGER) ? MAX(MIN(json_integer(v), INT64_MAX / 2), INT64_MIN / 4) : 0;
}

static bool conclude_unreadable(const struct observation *o, const struct rest_request *r) {
    const bool is_final = r->status / 100 == 4 && r->status != 408 && r->status != 429;
    return conclude(o, is_final ? EVIDENCE_UNAVAILABLE : EVIDENCE_BEHIND,
                    "the cursors of %s cannot be read: %s", o->partition, r->error);
}

static bool read_subscription(const struct observation *o, struct reading *ret) {
    struct rest_request *r = pulsar_admin_start(&o->writer->admin, o->partition, "stats");
    const struct json *stats = pulsar_admin_wait(r);
    const struct json *subscription = json_get(json_get(stats, "subscriptions"), o->subscription);
    ret->expired = counter_of(subscription, "totalMsgExpired");
    ret->lacks_consumer = json_count(json_get(subscription, "consumers")) == 0;
    const bool ok = stats != NULL || conclude_unreadable(o, r);
    rest_request_free(r);
    return ok;
}

static bool ask_admin_api(const struct observation *o, const struct partition *p,
                          struct reading *ret) {
    struct rest_request *r = pulsar_admin_start(&o->writer->admin, o->partition, "internalStats");
    const struct json *stats = pulsar_admin_wait(r), *cursors = json_get(stats, "cursors");
    struct buf name = {.max = SIZE_MAX};
    percent_encode(span_str(o->subscription), &name); /* as the broker names cursors */
    buf_add_byte(&name, '\0');
    const struct json *cursor = json_get(cursors, (const char *)name.p);
    buf_release(&name);
    bool ok = parse_position(text_of(stats, "lastConfirmedEntry"), &ret->last) != NULL &&
              parse_position(text_of(cursor, "markDeletePosition"), &ret->cursor) != NULL;
    if (p->has_start && ranges_contain_cohort(text_of(cursor, "individuallyDeletedMessages"), p))
        ret->cursor = p->end;
    ret->backlog =
        counter_of(stats, "entriesAddedCounter") - counter_of(cursor, "messagesConsumedCounter");
    if (stats == NULL)
        conclude_unreadable(o, r);
    else if (!ok)
        conclude_missing(o);
    rest_request_free(r);
    return ok && read_subscription(o, ret);
}

static bool conclude_refused(const struct observation *o) {
    const struct pulsar_client *c = &o->writer->client;
    if (c->error == PULSAR_CONSUMER_BUSY)
        return conclude(o, EVIDENCE_ACTIVE,
                        "the subscription %s admits no further Shared consumer, so reading its "
                        "cursor needs the option admin-url",
                        o->subscription);
    if (c->error == PULSAR_NOT_AUTHORIZED)
        return conclude(o, EVIDENCE_UNAVAILABLE,
                        "reading the cursor of %s needs the permission `consume` on %s, or the "
                        "option admin-url: %s",
                        o->subscription, o->partition, c->context->error);
    return conclude(o, EVIDENCE_BEHIND, "the cursor of %s cannot be read: %s", o->subscription,
                    c->context->error);
}

static struct position position_of(const Pw__EntryId *id) {
    return position_at((int64_t)id->ledger, (int64_t)id->entry);
}

/* Joining would create a missing subscription. The broker refuses a reader if and only if its name is that of a durable one. */
static bool ask_as_consumer(struct observation *o, struct reading *ret) {
    struct pulsar_client *c = &o->writer->client;
    struct pulsar_connection *owner = pulsar_lookup(c, o->partition, &o->pool);
    if (owner == NULL)
        return conclude_refused(o);
    if (pulsar_join(c, owner, o->partition, o->subscription, true) != 0)
        return conclude_missing(o);
    if (c->error != PULSAR_NOT_ALLOWED)
        return conclude_refused(o);
    const uint64_t id = pulsar_join(c, owner, o->partition, o->subscription, false);
    Pw__Stats stats = PW(stats, .request = ++c->last_id, .consumer = id);
    if (id == 0 || pulsar_request(c, owner, PW_COMMAND(.stats = &stats)) == NULL)
        return conclude_refused(o);
    ret->backlog = owner->command->stats_reply->backlog;
    Pw__Positions positions = PW(positions, .request = ++c->last_id, .consumer = id);
    if (pulsar_request(c, owner, PW_COMMAND(.positions = &positions)) == NULL)
        return conclude_refused(o);
    const Pw__PositionsReply *reply = owner->command->positions_reply;
    if (reply->acknowledged == NULL)
        return conclude(o, EVIDENCE_UNAVAILABLE,
                        "this broker reports cursors only with the option admin-url");
    ret->last = position_of(reply->last);
    ret->cursor = position_of(reply->acknowledged);
    return true;
}

/* -- the cohort ------------------------------------------------------------------------------ */

static struct partition *partition_of(struct buf *state, int64_t number) {
    struct partition *all = (void *)state->p;
    const size_t count = state->n / sizeof *all;
    for (size_t i = 0; i < count; i++)
        if (all[i].number == number)
            return &all[i];
    buf_add(state, &(struct partition){.number = number}, sizeof *all);
    return (struct partition *)(void *)state->p + count;
}

/* Without ids, the cohort ends where each partition ends at the first reading. */
static bool list_partitions(struct observation *o) {
    struct source_cohort *cohort = o->cohort;
    struct span base = span_str(o->topic);
    const int64_t named = pulsar_remove_partition(&base);
    bool has_ids = cohort->sent_id_count > 0;
    for (size_t i = 0; has_ids && i < cohort->sent_id_count; i++) {
        struct pulsar_id id;
        int64_t number, index;
        has_ids = pulsar_message_id_parse(cohort->sent_ids[i], &id, &number, &index);
        if (!has_ids)
            break;
        struct partition *p = partition_of(&cohort->state, named >= 0 ? -1 : number);
        const struct position end = position_at((int64_t)id.ledger, (int64_t)id.entry);
        if (!p->has_end || is_before(end, p->start))
            p->start = end;
        if (!p->has_end || is_before(p->end, end))
            p->end = end;
        p->has_start = p->has_end = true;
    }
    if (has_ids)
        return true;
    buf_clear(&cohort->state);
    uint32_t count;
    if (!pulsar_partition_count(&o->writer->client, o->topic, &count))
        return conclude_refused(o);
    for (int64_t number = count > 0 ? 0 : -1; number < MIN(count, PULSAR_TOPICS_MAX); number++)
        (void)partition_of(&cohort->state, number);
    return true;
}

static void update(struct partition *p, const struct reading *r) {
    if (!p->has_end)
        p->end = r->backlog > 0 ? r->last : r->cursor;
    if (!p->was_read)
        p->expired = r->expired;
    p->is_passed = !is_before(r->cursor, p->end);
    p->has_end = p->was_read = true;
}

/* False if a cursor cannot be read. */
static bool read_partitions(struct observation *o) {
    struct source_cohort *cohort = o->cohort;
    struct partition *all = (void *)cohort->state.p;
    bool is_passed = true;
    cohort->progress = 0;
    for (struct partition *p = all; p < all + cohort->state.n / sizeof *all; p++) {
        if (p->is_passed)
            continue;
        snprintf(o->partition, sizeof o->partition, "%s-partition-%d", o->topic, (int)p->number);
        if (p->number < 0)
            o->partition[strlen(o->topic)] = '\0';
        struct reading reading = {0};
        if (!(o->writer->admin.url ? ask_admin_api(o, p, &reading) : ask_as_consumer(o, &reading)))
            return false;
        update(p, &reading);
        cohort->progress += reading.cursor.entry;
        /* A TTL, a cleared backlog and a recreated subscription move the cursor too. */
        if (p->is_passed && (reading.lacks_consumer || reading.expired > p->expired)) {
            conclude(o, EVIDENCE_UNAVAILABLE, "the subscription %s of %s is past the %s, but %s",
                     o->subscription, o->partition, cohort->follows_sample ? "letters" : "sample",
                     reading.lacks_consumer ? "has no consumer" : "messages have expired");
            return true;
        }
        is_passed &= p->is_passed;
    }
    conclude(o, is_passed ? EVIDENCE_PROVEN : EVIDENCE_BEHIND,
             "the subscription %s of %s has not acknowledged the letters and all earlier messages",
             o->subscription, o->topic);
    return true;
}

bool pulsar_observe(void *writer, struct source_cohort *cohort) {
    struct observation o = {.writer = writer, .cohort = cohort};
    struct pulsar_client *client = &o.writer->client;
    const struct source_destination *d = cohort->destination;
    for (size_t i = 0; i < d->example_count; i++)
        cohort->retry_ms = MAX(cohort->retry_ms, pulsar_retry_ms(&d->examples[i]));
    if (d->consumer.n == 0 || !pulsar_full_name(client->context->config, d->topic, o.topic)) {
        conclude(&o, EVIDENCE_UNAVAILABLE, "the letters for %.*s do not name their subscription",
                 (int)d->topic.n, (const char *)d->topic.p);
        return true;
    }
    if (!cohort->needs_evidence && !o.writer->admin.url) { /* joining can disturb a consumer */
        conclude(&o, EVIDENCE_UNAVAILABLE,
                 "without a sample, cursors are read only with the option admin-url");
        return true;
    }
    snprintf(o.subscription, sizeof o.subscription, "%.*s", (int)d->consumer.n,
             (const char *)d->consumer.p);
    if (!pulsar_writer_refresh(writer))
        return false;
    client->error = 0;
    const bool was_read = (cohort->state.n > 0 || list_partitions(&o)) && read_partitions(&o);
    pulsar_disconnect(o.pool);
    return was_read || cohort->evidence != EVIDENCE_BEHIND || client->error >= 0;
}
