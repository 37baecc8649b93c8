/* A partition is stalled when a record has waited at an unchanged committed offset for `stall-after`. Lag alone is no
 * proof of a waiting record, because transaction markers and aborted records have offsets too. The timer therefore starts
 * only after the record was read. */
#include "sources/kafka/watch.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/setting.h"
#include "sources/kafka/group.h"

#include <stdlib.h>

enum {
    STALL_DEFAULT_MS = 60000,
    POLLS_PER_STALL = 10,
    READS_PER_POLL_MAX = 16, /* per group */
    STALLS_MAX = 100,        /* per group */
    PREVIEW_RECORDS = 5,
    PREVIEW_BYTES_MAX = 32768,
};

struct partition {
    int64_t end;
    int64_t empty_until; /* there is no record between the committed offset and this one */
    int64_t waiting_since_ms;
    struct buf preview; /* JSON; empty until a record is known to wait */
};

struct group {
    struct kafka_client client;
    rd_kafka_topic_partition_list_t *offsets; /* sorted */
    struct partition *partitions;             /* parallel to `offsets` */
};

struct watcher {
    const struct source_config *config;
    int64_t stall_ms, polled_ms;
    struct group groups[];
};

static bool read_stall_option(struct source_context *context, int64_t *ret_ms) {
    const char *text = source_option(context->config, "stall-after");
    *ret_ms = STALL_DEFAULT_MS;
    if (text != NULL && (setting_duration(span_str(text), ret_ms) != OK || *ret_ms < 1000))
        return source_fail(context, "stall-after must be a duration of at least 1s, such as 5m");
    return true;
}

bool kafka_watch_check(struct source_context *context) {
    int64_t stall_ms;
    if (context->config->watch.count > 0 && context->config->allow.count == 0)
        return source_fail(context, "watch requires allow, which selects the topics to watch");
    return read_stall_option(context, &stall_ms);
}

/* Only the partitions for which the group has committed an offset. */
static rd_kafka_topic_partition_list_t *committed_offsets(struct kafka_client *client) {
    rd_kafka_topic_partition_list_t *list =
        kafka_group_offsets(client, client->context->config->allow);
    for (int i = list != NULL ? list->cnt : 0; i-- > 0;) {
        if (list->elems[i].offset < 0)
            (void)rd_kafka_topic_partition_list_del_by_idx(list, i);
    }
    return list;
}

bool kafka_watch_probe(struct source_context *context, struct source_report *report) {
    bool ok = true;
    for (size_t i = 0; ok && i < context->config->watch.count; i++) {
        const char *group = context->config->watch.items[i];
        struct kafka_client client = {0};
        rd_kafka_topic_partition_list_t *list =
            kafka_group_open(&client, context, group) ? committed_offsets(&client) : NULL;
        ok = list != NULL;
        if (ok) {
            source_report_note(report, list->cnt == 0,
                               "Group %s has committed offsets for %d of the allowed partitions.",
                               group, list->cnt);
            rd_kafka_topic_partition_list_destroy(list);
        }
        kafka_client_close(&client);
    }
    return ok;
}

static struct kafka_position position_of(const rd_kafka_topic_partition_t *p) {
    return (struct kafka_position){p->topic, p->partition, p->offset};
}

/* Records that cannot be read count as waiting: they are a likely cause of the stall. */
static void look_for_records(struct kafka_client *client, struct kafka_position at,
                             struct partition *p) {
    struct kafka_records records;
    if (kafka_records_read(client, at, PREVIEW_RECORDS, &records) && records.count == 0) {
        p->empty_until = p->end;
        return;
    }
    struct json_writer w;
    buf_init(&p->preview, PREVIEW_BYTES_MAX);
    json_writer_init(&w, &p->preview);
    kafka_records_write(&records, &w);
    kafka_records_release(&records);
    p->waiting_since_ms = clock_awake_ms();
}

static void release_partitions(struct group *g) {
    if (g->offsets == NULL)
        return;
    for (int i = 0; i < g->offsets->cnt; i++)
        buf_release(&g->partitions[i].preview);
    free(g->partitions);
    rd_kafka_topic_partition_list_destroy(g->offsets);
}

/* Takes ownership of `offsets`. A partition keeps its state while its offset is unchanged. */
static void update_partitions(struct group *g, rd_kafka_topic_partition_list_t *offsets,
                              const rd_kafka_topic_partition_list_t *ends) {
    struct partition *partitions = mem_alloc(((size_t)offsets->cnt + 1) * sizeof *partitions);
    for (int i = 0, reads = 0; g->offsets != NULL && i < offsets->cnt; i++) {
        struct kafka_position at = position_of(&offsets->elems[i]);
        const rd_kafka_topic_partition_t *old =
            rd_kafka_topic_partition_list_find(g->offsets, at.topic, at.partition);
        int64_t end = rd_kafka_topic_partition_list_find(ends, at.topic, at.partition)->offset;
        if (old == NULL || old->offset != at.offset || end <= at.offset)
            continue;
        struct partition *p = &partitions[i], *previous = &g->partitions[old - g->offsets->elems];
        *p = *previous;
        *previous = (struct partition){0};
        p->end = end;
        if (p->preview.n == 0 && end > p->empty_until && reads++ < READS_PER_POLL_MAX)
            look_for_records(&g->client, at, p);
    }
    release_partitions(g);
    g->offsets = offsets;
    g->partitions = partitions;
}

static bool poll_group(struct group *g) {
    rd_kafka_topic_partition_list_t *offsets = committed_offsets(&g->client);
    if (offsets == NULL)
        return false;
    rd_kafka_topic_partition_list_t *ends = rd_kafka_topic_partition_list_copy(offsets);
    bool ok = kafka_client_offsets(&g->client, RD_KAFKA_OFFSET_END, ends);
    if (ok)
        update_partitions(g, offsets, ends);
    else
        rd_kafka_topic_partition_list_destroy(offsets);
    rd_kafka_topic_partition_list_destroy(ends);
    return ok;
}

static void write_stalls(const struct watcher *watcher, size_t index, struct json_writer *w) {
    const struct group *g = &watcher->groups[index];
    for (int i = 0, written = 0; i < g->offsets->cnt && written < STALLS_MAX; i++) {
        const struct partition *p = &g->partitions[i];
        int64_t waited_ms = watcher->polled_ms - p->waiting_since_ms;
        if (p->preview.n == 0 || waited_ms < watcher->stall_ms)
            continue;
        json_begin(w, '{');
        kafka_position_write(position_of(&g->offsets->elems[i]),
                             watcher->config->watch.items[index], w);
        json_name(w, "lag");
        json_put_i64(w, p->end - g->offsets->elems[i].offset);
        json_name(w, "stalled_seconds");
        json_put_i64(w, waited_ms / 1000);
        json_name(w, "records");
        json_put_raw(w, buf_span(&p->preview));
        json_end(w, '}');
        written++;
    }
}

void *kafka_watcher_open(struct source_context *context) {
    const struct source_config *config = context->config;
    struct watcher *w = mem_alloc(sizeof *w + config->watch.count * sizeof w->groups[0]);
    w->config = config;
    bool ok = read_stall_option(context, &w->stall_ms);
    for (size_t i = 0; ok && i < config->watch.count; i++)
        ok = kafka_group_open(&w->groups[i].client, context, config->watch.items[i]);
    if (ok)
        return w;
    kafka_watcher_close(w);
    return NULL;
}

bool kafka_watch(void *watcher, struct json_writer *stalls) {
    struct watcher *w = watcher;
    int64_t now_ms = clock_awake_ms();
    bool is_due = w->polled_ms == 0 || now_ms - w->polled_ms >= w->stall_ms / POLLS_PER_STALL;
    if (is_due)
        w->polled_ms = now_ms;
    for (size_t i = 0; i < w->config->watch.count; i++) {
        if (is_due && !poll_group(&w->groups[i]))
            return false;
        write_stalls(w, i, stalls);
    }
    return true;
}

void kafka_watcher_close(void *watcher) {
    struct watcher *w = watcher;
    for (size_t i = 0; i < w->config->watch.count; i++) {
        release_partitions(&w->groups[i]);
        kafka_client_close(&w->groups[i].client);
    }
    free(w);
}

int64_t kafka_stall_ms(const void *watcher) {
    return ((const struct watcher *)watcher)->stall_ms;
}
