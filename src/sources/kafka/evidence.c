/* 1. A cohort's goals are, per partition, the offset after its last record. Without sent ids, they are the end offsets at
 *    the first call.
 * 2. It is proven when the consumer's group has committed every goal. If the consumer is unknown, or the records went to
 *    another topic, this applies to every group with offsets for the topic, except those that never read the original.
 *    If the letters name no offset, a group without members that was already behind when they died is ignored. That is a guess, so the
 *    other groups give no proof.
 * 3. With Spring's retry topics, the same then applies to each retry topic in turn, with its end offsets at that time.
 *    Spring appends the same suffix to the names of the topic and the group. It may use the last topic for several retries, so if their
 *    delays are unknown, that topic is passed again for each retry that remains. */
#include "sources/kafka/evidence.h"

#include "sources/kafka/convert.h"
#include "sources/kafka/group.h"
#include "sources/kafka/group_list.h"
#include "sources/kafka/names.h"
#include "sources/kafka/options.h"
#include "sources/kafka/retry_time.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define CONNECT_PREFIX "connect-"
#define MARKERS_MAX 1000 /* a group that is further behind is assumed to have records left */

bool kafka_destination_has_group(const struct source_destination *d, const char *group) {
    return d->consumer.n > 0 && (span_equal_str(d->consumer, group) ||
                                 (strncmp(group, CONNECT_PREFIX, strlen(CONNECT_PREFIX)) == 0 &&
                                  span_equal_str(d->consumer, group + strlen(CONNECT_PREFIX))));
}

bool kafka_destination_needs_consumer(const struct source_destination *d) {
    bool returns = d->example_count == 0;
    for (size_t i = 0; i < d->example_count; i++)
        returns |= span_equal(d->examples[i].origin.topic, d->topic);
    return returns && d->consumer.n > 0;
}

static bool returns_to_dialect(const struct source_destination *d, const char *dialect) {
    for (size_t i = 0; i < d->example_count; i++)
        if (span_equal_str(d->examples[i].origin.dialect, dialect) &&
            span_equal(d->examples[i].origin.topic, d->topic))
            return true;
    return false;
}

bool kafka_destination_is_share_group(const struct source_destination *d) {
    return returns_to_dialect(d, "share-group");
}

static bool follows_retry_topics(const struct source_destination *d) {
    return d->consumer.n > 0 && returns_to_dialect(d, "spring-retry-topics");
}

/* False unless the group is the listener of one of the destination's retry topics. */
static bool find_retry_topic(const struct source_destination *d,
                             const struct kafka_group_offsets *offsets,
                             char ret[static KAFKA_TOPIC_BYTES_MAX + 1]) {
    if (strlen(offsets->group) <= d->consumer.n ||
        memcmp(offsets->group, d->consumer.p, d->consumer.n) != 0)
        return false;
    snprintf(ret, KAFKA_TOPIC_BYTES_MAX + 1, "%.*s%s", (int)d->topic.n, d->topic.p,
             offsets->group + d->consumer.n);
    return kafka_topic_is_retry(span_str(ret)) && kafka_group_reads(offsets, span_str(ret));
}

bool kafka_destination_has_retry_group(const struct source_destination *d,
                                       const struct kafka_group_offsets *offsets) {
    char topic[KAFKA_TOPIC_BYTES_MAX + 1];
    return follows_retry_topics(d) && find_retry_topic(d, offsets, topic);
}

/* -- goals ----------------------------------------------------------------------------------- */

struct goal {
    int32_t partition;
    int64_t start; /* where a group without an offset is assumed to be */
    int64_t end;
    bool is_record; /* the offset before `end` is known not to be a transaction marker */
};

/* A cohort's state is `topic`, `retries`, a size_t with the size of the goals, the goals, and the list of the groups that read the topic. */
struct observation {
    struct kafka_client *client;
    struct source_cohort *cohort;
    char topic[KAFKA_TOPIC_BYTES_MAX + 1]; /* the destination, or one of its retry topics */
    size_t retries; /* the passes through retry topics, including the current one */
    char next_topic[KAFKA_TOPIC_BYTES_MAX + 1];
    struct buf goals;
    struct buf readers;            /* as found by the latest scan */
    struct buf idle;               /* the groups without members, after a scan of all groups */
    char ignored[SOURCE_TEXT_MAX]; /* one of those that seem abandoned, or empty */
    rd_kafka_resp_err_t error;
    bool is_behind;
    bool needs_original; /* a group counts only if it has read the original */
};

static const char *retry_suffix(const struct observation *o) {
    return o->topic + MIN(o->cohort->destination->topic.n, KAFKA_TOPIC_BYTES_MAX);
}

static void add_goal(struct observation *o, struct goal goal) {
    struct goal *goals = (void *)o->goals.p;
    for (size_t i = 0; i < o->goals.n / sizeof *goals; i++) {
        if (goals[i].partition == goal.partition) {
            goals[i].start = MIN(goals[i].start, goal.start);
            goals[i].end = MAX(goals[i].end, goal.end);
            return;
        }
    }
    buf_add(&o->goals, &goal, sizeof goal);
}

static bool add_end_offsets(struct observation *o) {
    rd_kafka_topic_t *handle = rd_kafka_topic_new(o->client->rk, o->topic, NULL);
    const rd_kafka_metadata_t *metadata = kafka_client_metadata(o->client, handle);
    rd_kafka_topic_destroy(handle);
    if (metadata == NULL)
        return false;
    rd_kafka_topic_partition_list_t *starts = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add_range(starts, o->topic, 0,
                                            metadata->topics[0].partition_cnt - 1);
    rd_kafka_metadata_destroy(metadata);
    rd_kafka_topic_partition_list_t *ends = rd_kafka_topic_partition_list_copy(starts);
    bool ok = kafka_client_offsets(o->client, RD_KAFKA_OFFSET_BEGINNING, starts) &&
              kafka_client_offsets(o->client, RD_KAFKA_OFFSET_END, ends);
    for (int i = 0; ok && i < ends->cnt; i++)
        if (starts->elems[i].offset < ends->elems[i].offset)
            add_goal(o, (struct goal){ends->elems[i].partition, starts->elems[i].offset,
                                      ends->elems[i].offset, false});
    rd_kafka_topic_partition_list_destroy(starts);
    rd_kafka_topic_partition_list_destroy(ends);
    return ok;
}

static bool set_goals(struct observation *o) {
    const struct source_cohort *cohort = o->cohort;
    for (size_t i = 0; i < cohort->sent_id_count; i++) {
        struct goal goal = {.is_record = true};
        if (!kafka_sent_id_parse(cohort->sent_ids[i], cohort->destination->topic, &goal.partition,
                                 &goal.start)) {
            buf_clear(&o->goals);
            break;
        }
        goal.end = goal.start + 1;
        add_goal(o, goal);
    }
    return o->goals.n > 0 || add_end_offsets(o);
}

static void load_state(struct observation *o) {
    struct span state = buf_span(&o->cohort->state);
    memcpy(o->topic, state.p, sizeof o->topic);
    state = span_of(state.p + sizeof o->topic, state.n - sizeof o->topic);
    memcpy(&o->retries, state.p, sizeof o->retries);
    state = span_of(state.p + sizeof o->retries, state.n - sizeof o->retries);
    size_t goal_bytes;
    memcpy(&goal_bytes, state.p, sizeof goal_bytes);
    buf_add(&o->goals, state.p + sizeof goal_bytes, goal_bytes);
    buf_add(&o->readers, state.p + sizeof goal_bytes + goal_bytes,
            state.n - sizeof goal_bytes - goal_bytes);
}

static void save_state(const struct observation *o) {
    struct buf *state = &o->cohort->state;
    buf_clear(state);
    buf_add(state, o->topic, sizeof o->topic);
    buf_add(state, &o->retries, sizeof o->retries);
    buf_add(state, &o->goals.n, sizeof o->goals.n);
    buf_add_span(state, buf_span(&o->goals));
    buf_add_span(state, buf_span(&o->readers));
}

/* -- groups ---------------------------------------------------------------------------------- */

/* Many consumers commit only after a record, and so never pass the transaction markers and aborted records at the end of a partition. */
enum next_record { NEXT_UNKNOWN, NEXT_NONE, NEXT_REDRIVEN, NEXT_OTHER };

static bool is_redriven(const rd_kafka_message_t *message) {
    rd_kafka_headers_t *headers;
    const void *value;
    size_t size;
    return !rd_kafka_message_headers(message, &headers) &&
           !rd_kafka_header_get_last(headers, SOURCE_REDRIVE_HEADER, &value, &size);
}

/* The first record that a consumer at `from` would receive before `end`. It is unknown behind an open transaction. */
static enum next_record read_next(const struct observation *o, struct kafka_position from,
                                  int64_t end) {
    struct source_context *context = o->client->context;
    char group[SOURCE_TEXT_MAX];
    kafka_options_group(context->config, group);
    struct kafka_client client = {0};
    struct kafka_records records = {.count = 0};
    int64_t low, stable;
    enum next_record next = NEXT_UNKNOWN;
    if (kafka_group_open(&client, context, group) &&
        kafka_client_watermarks(&client, from.topic, from.partition, &low, &stable) &&
        stable >= end && low <= from.offset && kafka_records_read(&client, from, 1, &records))
        next = records.count == 0 || records.items[0]->offset >= end ? NEXT_NONE
               : is_redriven(records.items[0])                       ? NEXT_REDRIVEN
                                                                     : NEXT_OTHER;
    kafka_records_release(&records);
    kafka_client_close(&client);
    return next;
}

static bool has_only_markers(const struct observation *o, struct kafka_position from, int64_t end) {
    return end - from.offset <= MARKERS_MAX && read_next(o, from, end) == NEXT_NONE;
}

/* `end` is the first offset with a later timestamp than the deaths. Redriven records precede it if they keep their timestamps. */
static bool was_behind_at(const struct observation *o, struct kafka_position commit, int64_t end) {
    if (commit.offset < 0 || commit.offset >= end)
        return false;
    const enum next_record next = read_next(o, commit, end);
    return next != NEXT_NONE && next != NEXT_REDRIVEN;
}

static bool has_read_original(const struct observation *o,
                              const struct kafka_group_offsets *offsets) {
    const rd_kafka_topic_partition_t *commit = rd_kafka_topic_partition_list_find(
        offsets->committed, o->topic, (int32_t)o->cohort->destination->original_partition);
    return commit != NULL && commit->offset > o->cohort->destination->original_offset;
}

static bool is_idle(const struct observation *o, const char *group) {
    for (size_t at = 0; at < o->idle.n; at += strlen((const char *)o->idle.p + at) + 1)
        if (strcmp((const char *)o->idle.p + at, group) == 0)
            return true;
    return false;
}

static bool seems_abandoned(const struct observation *o,
                            const struct kafka_group_offsets *offsets) {
    const struct source_destination *d = o->cohort->destination;
    if (o->needs_original || d->last_died_at <= 0 || !is_idle(o, offsets->group))
        return false;
    rd_kafka_topic_partition_list_t *then = rd_kafka_topic_partition_list_new(1);
    for (int i = 0; i < offsets->committed->cnt; i++)
        if (strcmp(offsets->committed->elems[i].topic, o->topic) == 0)
            rd_kafka_topic_partition_list_add(then, o->topic,
                                              offsets->committed->elems[i].partition);
    const bool ok = kafka_client_start_offsets(o->client, false, d->last_died_at, then);
    bool was_behind = false;
    for (int i = 0; ok && i < then->cnt; i++) {
        const rd_kafka_topic_partition_t *commit = rd_kafka_topic_partition_list_find(
            offsets->committed, o->topic, then->elems[i].partition);
        o->cohort->progress = MAX(o->cohort->progress, commit->offset);
        const struct kafka_position at = {o->topic, commit->partition, commit->offset};
        was_behind = was_behind || was_behind_at(o, at, then->elems[i].offset);
    }
    rd_kafka_topic_partition_list_destroy(then);
    return was_behind;
}

static void visit_group(void *arg, const struct kafka_group_offsets *offsets) {
    struct observation *o = arg;
    struct source_cohort *cohort = o->cohort;
    if (offsets->error && offsets->error != RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND)
        o->error = offsets->error;
    if (!kafka_group_reads(offsets, span_str(o->topic)) ||
        (o->needs_original && !has_read_original(o, offsets)))
        return;
    if (seems_abandoned(o, offsets)) {
        snprintf(o->ignored, sizeof o->ignored, "%s", offsets->group);
        return;
    }
    buf_add(&o->readers, offsets->group, strlen(offsets->group) + 1);
    const struct goal *goals = (const void *)o->goals.p;
    for (size_t i = 0; !o->is_behind && i < o->goals.n / sizeof *goals; i++) {
        const rd_kafka_topic_partition_t *commit =
            rd_kafka_topic_partition_list_find(offsets->committed, o->topic, goals[i].partition);
        struct kafka_position at = {o->topic, goals[i].partition,
                                    commit != NULL && commit->offset >= 0 ? commit->offset
                                                                          : goals[i].start};
        if (at.offset >= goals[i].end ||
            (!goals[i].is_record && has_only_markers(o, at, goals[i].end)))
            continue;
        snprintf(cohort->reason, sizeof cohort->reason,
                 "the group %.150s has not committed offset %" PRId64 " of %s, partition %" PRId32,
                 offsets->group, goals[i].end, o->topic, at.partition);
        cohort->progress = at.offset;
        o->is_behind = true;
    }
}

static bool visit_groups(struct observation *o, struct span groups) {
    o->readers = (struct buf){.max = SIZE_MAX};
    o->error = RD_KAFKA_RESP_ERR_NO_ERROR;
    o->is_behind = false;
    return kafka_group_list_visit(o->client, groups, visit_group, o);
}

/* Takes ownership of `groups`. If none of them has read the original, as in a recreated topic, all count. */
static bool scan(struct observation *o, struct buf groups) {
    o->needs_original =
        o->cohort->destination->consumer.n == 0 && o->cohort->destination->original_offset >= 0;
    bool ok = visit_groups(o, buf_span(&groups));
    if (ok && o->needs_original && o->readers.n == 0 && !o->error) {
        o->needs_original = false;
        ok = visit_groups(o, buf_span(&groups));
    }
    buf_release(&groups);
    return ok;
}

static bool scan_consumer(struct observation *o, const char *prefix) {
    struct buf groups = {.max = SIZE_MAX};
    buf_printf(&groups, "%s%.*s%s", prefix, (int)o->cohort->destination->consumer.n,
               o->cohort->destination->consumer.p, retry_suffix(o));
    buf_add_byte(&groups, '\0');
    buf_release(&o->readers);
    return scan(o, groups);
}

/* A cluster can have thousands of groups, so all of them are read only if none is known to be behind. */
static bool scan_topic(struct observation *o) {
    if (!scan(o, o->readers))
        return false;
    if (o->is_behind && (o->needs_original || o->cohort->destination->original_offset < 0))
        return true;
    struct buf groups = {.max = SIZE_MAX};
    bool is_partial = false;
    if (!kafka_group_list_read(o->client, &groups, &o->idle, &is_partial))
        return false;
    buf_release(&o->readers);
    bool ok = scan(o, groups);
    if (is_partial)
        o->error = RD_KAFKA_RESP_ERR_BROKER_NOT_AVAILABLE;
    return ok;
}

static bool scan_groups(struct observation *o) {
    const struct source_destination *d = o->cohort->destination;
    if (d->consumer.n == 0)
        return scan_topic(o);
    bool is_connect =
        d->example_count > 0 && span_equal_str(d->examples[0].origin.dialect, "connect");
    if (!scan_consumer(o, is_connect ? CONNECT_PREFIX : ""))
        return false;
    return o->readers.n > 0 || kafka_destination_needs_consumer(d) || scan_topic(o);
}

static void conclude(const struct observation *o) {
    struct source_cohort *cohort = o->cohort;
    const struct source_destination *d = cohort->destination;
    cohort->evidence = o->is_behind || o->error ? EVIDENCE_BEHIND : EVIDENCE_PENDING;
    if (o->is_behind) {
        size_t n = strlen(cohort->reason);
        if (d->consumer.n == 0 && strlen((const char *)o->readers.p) + 1 < o->readers.n)
            snprintf(cohort->reason + n, sizeof cohort->reason - n,
                     " (every group that read the original counts; delete abandoned ones)");
        return;
    }
    if (o->error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED) {
        cohort->evidence = EVIDENCE_UNAVAILABLE;
        snprintf(cohort->reason, sizeof cohort->reason,
                 "the user lacks the Describe permission for a group that reads %s", o->topic);
    } else if (o->error) {
        snprintf(cohort->reason, sizeof cohort->reason,
                 "the committed offsets for %s cannot be read: %s", o->topic,
                 rd_kafka_err2str(o->error));
    } else if (o->goals.n == 0 && retry_suffix(o)[0] == '\0') {
        cohort->evidence = EVIDENCE_UNAVAILABLE;
        snprintf(cohort->reason, sizeof cohort->reason, "the topic %s no longer has the letters",
                 o->topic);
    } else if (o->ignored[0] != '\0') {
        source_cohort_conclude(
            cohort, o->readers.n > 0 ? EVIDENCE_ACTIVE : EVIDENCE_BEHIND,
            "the letters name no group, and the group %.150s has no members and has not committed them; "
            "delete it if it is abandoned, or map the letters' group with the option header-consumer",
            o->ignored);
    } else if (o->readers.n > 0) {
        cohort->evidence = EVIDENCE_PROVEN;
    } else if (kafka_destination_needs_consumer(d)) {
        snprintf(
            cohort->reason, sizeof cohort->reason,
            "the consumer %.*s has committed no offset for %s; a proof needs commits to a Kafka group of that name",
            (int)span_cut_utf8(d->consumer, 150).n, d->consumer.p, o->topic);
    } else {
        snprintf(
            cohort->reason, sizeof cohort->reason,
            "no consumer group has committed an offset for %s; a proof needs commits to Kafka, and the Describe permission for the group",
            o->topic);
    }
}

/* A group also commits past records that were deleted before it read them. Without the letters' offsets, only their age shows that
 * they may be among those. */
static bool check_retention(struct observation *o) {
    const struct goal *goals = (const void *)o->goals.p;
    rd_kafka_topic_partition_list_t *starts = rd_kafka_topic_partition_list_new(1);
    for (size_t i = 0; i < o->goals.n / sizeof *goals; i++)
        rd_kafka_topic_partition_list_add(starts, o->topic, goals[i].partition);
    struct kafka_topic_settings settings = {.retention_ms = -1};
    const bool ok =
        kafka_client_offsets(o->client, RD_KAFKA_OFFSET_BEGINNING, starts) &&
        (starts->cnt == 0 || goals->is_record ||
         kafka_client_topic_settings(o->client, &(const char *){o->topic}, 1, &settings));
    const bool may_have_expired =
        evidence_may_have_expired(o->cohort->age_ms, settings.retention_ms);
    for (int i = 0; ok && i < starts->cnt; i++) {
        const int64_t first_letter = goals[i].is_record ? goals[i].start
                                     : may_have_expired ? 0
                                                        : goals[i].end - 1;
        if (starts->elems[i].offset <= first_letter)
            continue;
        o->cohort->evidence = EVIDENCE_UNAVAILABLE;
        snprintf(o->cohort->reason, sizeof o->cohort->reason,
                 "the topic %s has deleted records, so the letters may have been deleted unread",
                 o->topic);
    }
    rd_kafka_topic_partition_list_destroy(starts);
    return ok;
}

/* -- retry topics ---------------------------------------------------------------------------- */

/* Their names end with an index or a delay. */
static bool topic_precedes(const char *a, const char *b) {
    return strlen(a) != strlen(b) ? strlen(a) < strlen(b) : strcmp(a, b) < 0;
}

static void visit_retry_group(void *arg, const struct kafka_group_offsets *offsets) {
    struct observation *o = arg;
    const struct source_destination *d = o->cohort->destination;
    if (offsets->error && offsets->error != RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND)
        o->error = offsets->error;
    if (offsets->error)
        return;
    char topic[sizeof o->next_topic];
    if (find_retry_topic(d, offsets, topic) && topic_precedes(o->topic, topic) &&
        (o->next_topic[0] == '\0' || topic_precedes(topic, o->next_topic)))
        memcpy(o->next_topic, topic, sizeof topic);
}

static bool find_next_retry_topic(struct observation *o) {
    struct span consumer = o->cohort->destination->consumer;
    struct buf all = {.max = SIZE_MAX}, groups = {.max = SIZE_MAX};
    bool is_partial = false;
    bool ok = kafka_group_list_read(o->client, &all, NULL, &is_partial);
    for (size_t at = 0, n; at < all.n; at += n + 1) {
        n = strlen((const char *)all.p + at);
        if (n > consumer.n && memcmp(all.p + at, consumer.p, consumer.n) == 0)
            buf_add(&groups, all.p + at, n + 1);
    }
    ok = ok && kafka_group_list_visit(o->client, buf_span(&groups), visit_retry_group, o);
    if (is_partial)
        o->error = RD_KAFKA_RESP_ERR_BROKER_NOT_AVAILABLE;
    buf_release(&all);
    buf_release(&groups);
    return ok;
}

/* A record that failed again is not seen while the listener of a retry topic is stopped or behind. */
static bool follow_retry_topics(struct observation *o) {
    struct source_cohort *cohort = o->cohort;
    while (cohort->evidence == EVIDENCE_PROVEN) {
        o->next_topic[0] = '\0';
        if (!find_next_retry_topic(o))
            return false;
        const bool may_reuse_topic =
            o->retries > 0 && o->retries < kafka_retry_time(cohort->destination).untimed_retries;
        if (o->error || (o->next_topic[0] == '\0' && !may_reuse_topic))
            break;
        if (o->next_topic[0] != '\0')
            memcpy(o->topic, o->next_topic, sizeof o->topic);
        o->retries++;
        buf_clear(&o->goals);
        if (!add_end_offsets(o) || !scan_consumer(o, ""))
            return false;
        conclude(o);
    }
    if (o->error)
        conclude(o);
    return true;
}

bool kafka_observe(struct kafka_client *client, struct source_cohort *cohort) {
    const struct source_destination *d = cohort->destination;
    struct observation o = {.client = client,
                            .cohort = cohort,
                            .goals.max = SIZE_MAX,
                            .readers.max = SIZE_MAX,
                            .idle.max = SIZE_MAX};
    snprintf(o.topic, sizeof o.topic, "%.*s", (int)d->topic.n, d->topic.p);
    cohort->retry_ms = kafka_retry_time(d).ms;
    if (kafka_destination_is_share_group(d)) {
        cohort->evidence = EVIDENCE_UNAVAILABLE;
        snprintf(cohort->reason, sizeof cohort->reason,
                 "Nixie cannot read the progress of the share group that reads %s", o.topic);
        return true;
    }
    if (cohort->state.n > 0)
        load_state(&o);
    bool ok = (cohort->state.n > 0 || set_goals(&o)) && scan_groups(&o);
    if (ok)
        conclude(&o);
    if (ok && cohort->evidence == EVIDENCE_PROVEN && retry_suffix(&o)[0] == '\0')
        ok = check_retention(&o);
    if (ok && follows_retry_topics(d))
        ok = follow_retry_topics(&o);
    if (ok)
        save_state(&o);
    buf_release(&o.goals);
    buf_release(&o.readers);
    buf_release(&o.idle);
    return ok;
}
