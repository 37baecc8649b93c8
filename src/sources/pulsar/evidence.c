/* The admin API reports the acknowledgements of any subscription. The binary protocol reports only the cursor and the backlog, and only to
 * a consumer, so without admin-url Nixie briefly joins the subscription, without permits (src/sources/README.md#limited-access). */
#include "sources/pulsar/evidence.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "base/percent.h"
#include "sources/pulsar/acknowledgements.h"
#include "sources/pulsar/record.h"
#include "sources/pulsar/topic_limits.h"
#include "sources/pulsar/writer.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    NACK_RETRY_MS = 3 * 60000, /* three redeliveries with the clients' default delay */
    DEPTH_READING = 3,         /* a quick consumer has finished before it */
    NAMES_BYTES = 2048,
};

struct partition {
    int64_t number; /* -1: the topic has no partitions */
    struct pulsar_position start, end;
    int64_t letters; /* 0: unknown or none */
    bool has_end, was_read, is_passed;
    bool was_near_quota;
    bool is_for_depth; /* it has none of the letters */
    int64_t expired;   /* the subscriptions' count of expired messages at the first reading */
};

/* cohort->state */
struct watch {
    unsigned readings;
    struct destination_limits limits;
    char subscriptions[NAMES_BYTES]; /* each with its NUL; an empty name ends the list */
    struct partition partitions[];
};

struct letter {
    int64_t partition;
    struct pulsar_position position;
    bool is_unacknowledged; /* by any subscription, in this reading */
};

/* Of one partition. With several subscriptions, the cursor is that of the slowest. */
struct reading {
    struct pulsar_position cursor, last;
    int64_t backlog;
    int64_t expired, backlog_bytes; /* these three only from the admin API */
    bool lacks_consumer;
};

struct observation {
    struct pulsar_writer *writer;
    struct source_cohort *cohort;
    struct pulsar_connection *pool;
    struct letter *letters; /* one for each sent id */
    size_t letter_count;
    char topic[PULSAR_NAME_SIZE], partition[PULSAR_NAME_SIZE + 32], subscription[PULSAR_NAME_SIZE];
};

static struct watch *watch_of(const struct observation *o) {
    return (struct watch *)(void *)o->cohort->state.p;
}

static size_t partition_count(const struct observation *o) {
    return (o->cohort->state.n - sizeof(struct watch)) / sizeof(struct partition);
}

static void select_subscription(struct observation *o, const char *name) {
    snprintf(o->subscription, sizeof o->subscription, "%.*s", (int)sizeof o->subscription - 1,
             name);
}

static void select_partition(struct observation *o, int64_t number) {
    snprintf(o->partition, sizeof o->partition, "%s-partition-%d", o->topic, (int)number);
    if (number < 0)
        o->partition[strlen(o->topic)] = '\0';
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

/* -- the admin API --------------------------------------------------------------------------- */

static int64_t counter_of(const struct json *object, const char *member) {
    const struct json *v = json_get(object, member);
    return json_is(v, JSON_INTEGER) ? MAX(MIN(json_integer(v), INT64_MAX / 2), INT64_MIN / 4) : 0;
}

static bool conclude_unreadable(const struct observation *o, const struct rest_request *r) {
    return conclude(o, pulsar_admin_is_refusal(r) ? EVIDENCE_UNAVAILABLE : EVIDENCE_BEHIND,
                    "the cursors of %s cannot be read: %s", o->partition, r->error);
}

struct statistics {
    struct rest_request *requests[2];
    const struct json *internal, *subscriptions;
};

/* The cursors are read first, so that a move without a consumer is noticed. Release the result also after a failure. */
static bool statistics_read(const struct observation *o, struct statistics *s) {
    static const char *const resources[] = {"internalStats", "stats"};
    const struct json *replies[2];
    *s = (struct statistics){0};
    for (size_t i = 0; i < 2; i++) {
        s->requests[i] = pulsar_admin_start(&o->writer->admin, o->partition, resources[i]);
        replies[i] = pulsar_admin_wait(s->requests[i]);
        if (replies[i] == NULL)
            return conclude_unreadable(o, s->requests[i]);
    }
    s->internal = replies[0];
    s->subscriptions = json_get(replies[1], "subscriptions");
    return true;
}

static void statistics_release(struct statistics *s) {
    rest_request_free(s->requests[0]);
    rest_request_free(s->requests[1]);
}

static const struct json *cursor_of(const struct statistics *s, const char *subscription) {
    struct buf name = {.max = SIZE_MAX};
    percent_encode(span_str(subscription), &name); /* as the broker names cursors */
    buf_add_byte(&name, '\0');
    const struct json *cursor = json_get(json_get(s->internal, "cursors"), (const char *)name.p);
    buf_release(&name);
    return cursor;
}

static bool add_subscription(const struct observation *o, const struct statistics *s,
                             const struct partition *p, struct reading *r) {
    const struct json *cursor = cursor_of(s, o->subscription),
                      *subscription = json_get(s->subscriptions, o->subscription);
    struct pulsar_acknowledgements acknowledged;
    const bool ok = pulsar_acknowledgements_read(&acknowledged, cursor);
    for (struct letter *l = o->letters; l < o->letters + o->letter_count; l++)
        l->is_unacknowledged |= l->partition == p->number &&
                                !pulsar_acknowledgements_contain(&acknowledged, l->position);
    if (pulsar_position_is_before(acknowledged.cursor, r->cursor))
        r->cursor = acknowledged.cursor;
    r->backlog = MAX(r->backlog, counter_of(s->internal, "entriesAddedCounter") -
                                     counter_of(cursor, "messagesConsumedCounter"));
    r->expired =
        MIN(r->expired, INT64_MAX / 2) + MAX(counter_of(subscription, "totalMsgExpired"), 0);
    r->backlog_bytes = MAX(r->backlog_bytes, counter_of(subscription, "backlogSize"));
    r->lacks_consumer |= json_count(json_get(subscription, "consumers")) == 0;
    pulsar_acknowledgements_release(&acknowledged);
    return ok;
}

static bool ask_admin_api(struct observation *o, const struct partition *p, struct reading *ret) {
    struct statistics s;
    bool ok = statistics_read(o, &s);
    ret->cursor.ledger = INT64_MAX;
    for (const char *name = watch_of(o)->subscriptions; ok && *name != '\0';
         name += strlen(name) + 1) {
        select_subscription(o, name);
        if (!pulsar_position_read(s.internal, "lastConfirmedEntry", &ret->last) ||
            !add_subscription(o, &s, p, ret))
            ok = conclude_missing(o);
    }
    statistics_release(&s);
    return ok;
}

/* Lists the durable subscriptions that have acknowledged `original`, or all of them if it is NULL. */
static void list_subscriptions(const struct statistics *s, const struct pulsar_position *original,
                               struct buf *names) {
    for (size_t i = 0; json_is(s->subscriptions, JSON_OBJECT) && i < json_count(s->subscriptions);
         i++) {
        const char *name = (const char *)json_name_at(s->subscriptions, i).p;
        struct pulsar_acknowledgements acknowledged;
        if (pulsar_acknowledgements_read(&acknowledged, cursor_of(s, name)) &&
            member_is_true(json_member_at(s->subscriptions, i), "isDurable") &&
            strcmp(name, PULSAR_COMPACTION_SUBSCRIPTION) != 0 &&
            (original == NULL || pulsar_acknowledgements_contain(&acknowledged, *original)))
            buf_add(names, name, strlen(name) + 1);
        pulsar_acknowledgements_release(&acknowledged);
    }
}

/* For letters that do not name their subscription. The one that failed has acknowledged the original. */
static bool find_subscriptions(struct observation *o, struct buf *names) {
    const struct source_destination *d = o->cohort->destination;
    const struct source_origin *origin = d->example_count > 0 ? &d->examples->origin : NULL;
    struct pulsar_id id = {0};
    int64_t ignored;
    const bool has_original = origin != NULL && span_equal_str(origin->topic, o->topic) &&
                              pulsar_message_id_parse(origin->message_id, &id, &ignored, &ignored);
    const struct pulsar_position original =
        pulsar_position_at((int64_t)id.ledger, (int64_t)id.entry);
    const int64_t first = watch_of(o)->partitions->number;
    select_partition(o, has_original && first >= 0 ? origin->partition : first);
    struct statistics s;
    const bool ok = statistics_read(o, &s);
    if (ok && has_original)
        list_subscriptions(&s, &original, names);
    if (ok && names->n == 0)
        list_subscriptions(&s, NULL, names);
    statistics_release(&s);
    return ok;
}

/* -- the binary protocol --------------------------------------------------------------------- */

static bool conclude_refused(const struct observation *o) {
    const struct pulsar_client *c = &o->writer->client;
    if (c->error == PULSAR_CONSUMER_BUSY)
        return conclude(o, EVIDENCE_ACTIVE,
                        "the subscription %s admits no further Shared consumer, so reading its "
                        "cursor needs the option admin-url",
                        o->subscription);
    if (c->error == PULSAR_NOT_AUTHORIZED)
        return conclude(
            o, EVIDENCE_UNAVAILABLE,
            "the cursor of %s cannot be read (%.150s); that needs the permission `consume` on %s, or the "
            "option admin-url",
            o->subscription, c->context->error, o->partition);
    return conclude(o, EVIDENCE_BEHIND, "the cursor of %s cannot be read: %s", o->subscription,
                    c->context->error);
}

static struct pulsar_position position_of(const Pw__EntryId *id) {
    return pulsar_position_at((int64_t)id->ledger, (int64_t)id->entry);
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

/* The backlog shows how many entries after the cursor are acknowledged, but not which. If an earlier message holds the cursor, as a delayed
 * one does, they may include the letters. */
static bool may_hide_acknowledgements(const struct partition *p, const struct reading *r) {
    const bool is_one_ledger = r->cursor.ledger == r->last.ledger;
    const int64_t entries = r->last.entry - (is_one_ledger ? r->cursor.entry : -1);
    const struct pulsar_position held = {r->cursor.ledger, r->cursor.entry + 1};
    return p->is_for_depth || (p->letters > 0 && pulsar_position_is_before(held, p->start) &&
                               entries - r->backlog >= p->letters);
}

/* -- the cohort ------------------------------------------------------------------------------ */

static void read_letters(struct observation *o) {
    const struct source_cohort *cohort = o->cohort;
    struct span base = span_str(o->topic);
    const bool is_partition = pulsar_remove_partition(&base) >= 0;
    o->letters = mem_alloc((cohort->sent_id_count + 1) * sizeof *o->letters);
    for (size_t i = 0; i < cohort->sent_id_count; i++) {
        struct pulsar_id id;
        int64_t number, index;
        if (!pulsar_message_id_parse(cohort->sent_ids[i], &id, &number, &index))
            return;
        o->letters[i].partition = is_partition ? -1 : number;
        o->letters[i].position = pulsar_position_at((int64_t)id.ledger, (int64_t)id.entry);
    }
    o->letter_count = cohort->sent_id_count;
}

/* Returns the existing partition with that number, if there is one. */
static struct partition *add_partition(const struct observation *o, struct partition added) {
    const size_t count = partition_count(o);
    for (size_t i = 0; i < count; i++)
        if (watch_of(o)->partitions[i].number == added.number)
            return &watch_of(o)->partitions[i];
    buf_add(&o->cohort->state, &added, sizeof added);
    return &watch_of(o)->partitions[count];
}

/* Such a partition ends where it ends at its first reading. */
static bool add_all_partitions(const struct observation *o, bool is_for_depth) {
    uint32_t count;
    if (!pulsar_partition_count(&o->writer->client, o->topic, &count))
        return conclude_refused(o);
    for (int64_t number = count > 0 ? 0 : -1; number < MIN(count, PULSAR_TOPICS_MAX); number++)
        (void)add_partition(o, (struct partition){.number = number, .is_for_depth = is_for_depth});
    return true;
}

static bool add_partitions(const struct observation *o) {
    for (const struct letter *l = o->letters; l < o->letters + o->letter_count; l++) {
        struct partition *p = add_partition(o, (struct partition){.number = l->partition});
        if (!p->has_end || pulsar_position_is_before(l->position, p->start))
            p->start = l->position;
        if (!p->has_end || pulsar_position_is_before(p->end, l->position))
            p->end = l->position;
        p->has_end = true;
        p->letters++;
    }
    return o->letter_count > 0 || add_all_partitions(o, false);
}

static bool start_watch(struct observation *o) {
    const struct span consumer = o->cohort->destination->consumer;
    const struct watch empty = {.limits = DESTINATION_UNLIMITED};
    struct buf names = {.max = SIZE_MAX};
    buf_add(&o->cohort->state, &empty, sizeof empty);
    buf_add_span(&names, consumer);
    bool ok = add_partitions(o) && (consumer.n > 0 || find_subscriptions(o, &names));
    if (ok && (names.n == 0 || names.n + 2 > NAMES_BYTES))
        ok = conclude(o, EVIDENCE_UNAVAILABLE,
                      "the letters do not name their subscription, and %s has %s", o->topic,
                      names.n == 0 ? "none" : "too many; map it with the option header-consumer");
    if (ok && o->writer->admin.url != NULL &&
        !pulsar_limits_read(&o->writer->admin, o->topic, &watch_of(o)->limits, NULL))
        ok = conclude(o, EVIDENCE_BEHIND, "%s", o->writer->client.context->error);
    if (ok)
        memcpy(watch_of(o)->subscriptions, names.p, names.n);
    else
        buf_clear(&o->cohort->state);
    buf_release(&names);
    return ok;
}

/* Why something other than a consumer may have moved the cursor, or NULL. A cleared backlog and a recreated subscription move it too. */
static const char *find_doubt(const struct observation *o, const struct partition *p,
                              const struct reading *r) {
    if (r->lacks_consumer)
        return "has no consumer";
    if (r->expired > p->expired)
        return "messages have expired";
    if (evidence_may_have_expired(o->cohort->age_ms, watch_of(o)->limits.ttl_ms))
        return "only after about the time that the topic's message TTL or backlog quota allows";
    return p->was_near_quota ? "the backlog quota may have evicted messages" : NULL;
}

/* False if the partition has passed the letters, but perhaps not through a consumer. */
static bool update(const struct observation *o, struct partition *p, const struct reading *r) {
    if (!p->has_end)
        p->end = r->backlog > 0 ? r->last : r->cursor;
    if (!p->was_read)
        p->expired = r->expired;
    p->has_end = p->was_read = true;
    /* No counter shows an eviction, but it leaves about nine tenths of the quota. */
    const int64_t quota = watch_of(o)->limits.bytes_max;
    p->was_near_quota |= quota >= 0 && r->backlog_bytes >= quota - quota / 4;
    const bool is_credible = find_doubt(o, p, r) == NULL;
    int64_t acknowledged = 0;
    for (size_t i = 0; o->writer->admin.url != NULL && i < o->letter_count; i++) {
        if (o->letters[i].partition != p->number || o->letters[i].is_unacknowledged)
            continue;
        o->cohort->is_proven[i] |= is_credible;
        acknowledged++;
    }
    p->is_passed = !pulsar_position_is_before(r->cursor, p->end) ||
                   (p->letters > 0 && acknowledged == p->letters);
    return !p->is_passed || is_credible;
}

/* False if a cursor cannot be read. */
static bool read_partitions(struct observation *o) {
    struct source_cohort *cohort = o->cohort;
    const bool has_admin = o->writer->admin.url != NULL;
    /* A depth also answers for earlier cohorts, which may be in any partition. */
    const bool reports_depth =
        !has_admin && cohort->needs_evidence && ++watch_of(o)->readings >= DEPTH_READING;
    if (reports_depth && !add_all_partitions(o, true))
        return false;
    bool is_passed = true, is_behind = false;
    uint64_t depth = 0;
    cohort->progress = 0;
    for (size_t i = 0; i < partition_count(o); i++) {
        struct partition *p = &watch_of(o)->partitions[i];
        if (p->is_passed)
            continue;
        select_partition(o, p->number);
        struct reading reading = {0};
        if (!(has_admin ? ask_admin_api(o, p, &reading) : ask_as_consumer(o, &reading)))
            return false;
        cohort->progress += reading.cursor.entry;
        if (!update(o, p, &reading)) {
            conclude(o, EVIDENCE_UNAVAILABLE, "the subscription %s of %s is past the %s, but %s",
                     o->subscription, o->partition, cohort->follows_sample ? "letters" : "sample",
                     find_doubt(o, p, &reading));
            return true;
        }
        if (p->is_passed)
            continue;
        is_passed = false;
        is_behind |= has_admin || !may_hide_acknowledgements(p, &reading);
        depth += (uint64_t)MAX(reading.backlog, 0);
    }
    cohort->depth = reports_depth ? depth : 0;
    conclude(o,
             is_passed   ? EVIDENCE_PROVEN
             : is_behind ? EVIDENCE_BEHIND
                         : EVIDENCE_ACTIVE,
             "the subscription %s of %s has not acknowledged %s", o->subscription, o->topic,
             has_admin   ? "all of the letters"
             : is_behind ? "the letters and all earlier messages"
                         : "an earlier message, so a proof needs the option admin-url");
    return true;
}

/* False if the connection is unusable. */
static bool observe(struct observation *o) {
    struct pulsar_client *client = &o->writer->client;
    const struct source_destination *d = o->cohort->destination;
    if ((d->consumer.n == 0 && o->writer->admin.url == NULL) ||
        !pulsar_full_name(client->context->config, d->topic, o->topic)) {
        conclude(
            o, EVIDENCE_UNAVAILABLE,
            "the letters for %.*s do not name their subscription, and finding it needs the option admin-url",
            (int)d->topic.n, (const char *)d->topic.p);
        return true;
    }
    if (!pulsar_writer_refresh(o->writer))
        return false;
    client->error = 0;
    read_letters(o);
    bool was_read = o->cohort->state.n > 0 || start_watch(o);
    if (was_read) {
        select_subscription(o, watch_of(o)->subscriptions);
        was_read = read_partitions(o);
    }
    pulsar_disconnect(o->pool);
    free(o->letters);
    return was_read || o->cohort->evidence != EVIDENCE_BEHIND || client->error >= 0;
}

bool pulsar_observe(void *writer, struct source_cohort *cohort) {
    struct observation o = {.writer = writer, .cohort = cohort};
    const struct source_destination *d = cohort->destination;
    cohort->depth = 0;
    const bool ok = observe(&o);
    for (size_t i = 0; i < d->example_count; i++)
        cohort->settled_retry_ms = MAX(cohort->settled_retry_ms, pulsar_retry_ms(&d->examples[i]));
    /* Without any figures, that wait in each round would make a healthy job seven times slower. */
    const bool awaits_redeliveries =
        cohort->evidence != EVIDENCE_PROVEN &&
        !(cohort->follows_sample && o.writer->client.error == PULSAR_CONSUMER_BUSY);
    cohort->retry_ms = MAX(cohort->settled_retry_ms, awaits_redeliveries ? NACK_RETRY_MS : 0);
    return ok;
}
