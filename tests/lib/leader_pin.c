/* A preloaded library for the nodes of a test cluster: see leader_pin.py. It watches the records that a node sends to Kafka
 * (docs/reference/cluster-format.md), and keeps symbolic links in the directory LEADER_PIN:
 *
 *     node-NAME  to /proc/PID/exe, so it dangles once that process has ended
 *     epoch-N    to node-NAME of the leader of epoch N - 1, or of the successor that it named
 *
 * Only the loop thread sends the kinds of record that change the state. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <inttypes.h>
#include <librdkafka/rdkafka.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { KEY_BYTES = 112, KIND_AT = 6, EPOCH_AT = 32, SEEN_AT = 64 };
enum { CLAIM = 2, BEAT = 3, RESIGN = 4, REPORT = 5 };
enum { DROPS_MAX = 6 }; /* claims are 2 to 3 s apart */
enum { NAME_BYTES = 300 };

static char own_link[NAME_BYTES];

static void set_link(const char *name, const char *target) {
    char path[PATH_MAX], staged[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", getenv("LEADER_PIN"), name);
    snprintf(staged, sizeof staged, "%s/staged-%d", getenv("LEADER_PIN"), getpid());
    if (symlink(target, staged) == 0)
        (void)rename(staged, path);
}

static void register_node(const char *report, size_t bytes) {
    char text[NAME_BYTES], name[256], process[64];
    snprintf(text, sizeof text, "%.*s", (int)bytes, report);
    if (sscanf(text, "{\"node\":\"%255[^\"]", name) != 1)
        return;
    snprintf(own_link, sizeof own_link, "node-%s", name);
    snprintf(process, sizeof process, "/proc/%d/exe", getpid());
    set_link(own_link, process);
}

static void pin(uint64_t epoch, const char *node_link) {
    char name[32];
    snprintf(name, sizeof name, "epoch-%" PRIu64, epoch);
    set_link(name, node_link);
}

static bool is_pinned_to_another_node(uint64_t epoch) {
    char path[PATH_MAX], target[NAME_BYTES] = "";
    snprintf(path, sizeof path, "%s/disabled", getenv("LEADER_PIN"));
    if (access(path, F_OK) == 0)
        return false;
    snprintf(path, sizeof path, "%s/epoch-%" PRIu64, getenv("LEADER_PIN"), epoch);
    return access(path, F_OK) == 0 && readlink(path, target, sizeof target - 1) > 0 &&
           strcmp(target, own_link) != 0;
}

static bool should_drop(const uint8_t *key, const char *value, size_t value_bytes) {
    static uint64_t led_epoch, last_seen, drops;
    uint8_t kind = key[KIND_AT];
    uint64_t epoch, seen;
    memcpy(&epoch, key + EPOCH_AT, sizeof epoch);
    memcpy(&seen, key + SEEN_AT, sizeof seen);
    if ((kind == CLAIM || kind == REPORT) && own_link[0] == '\0')
        register_node(value, value_bytes);
    if (kind == BEAT && epoch != led_epoch) {
        led_epoch = epoch;
        pin(epoch + 1, own_link);
    } else if (kind == RESIGN) {
        char successor[NAME_BYTES];
        snprintf(successor, sizeof successor, "node-%.*s", (int)value_bytes, value);
        led_epoch = epoch;
        pin(epoch + 1, successor);
    } else if (kind == CLAIM && is_pinned_to_another_node(epoch)) {
        drops = seen == last_seen ? drops + 1 : 1;
        last_seen = seen;
        return drops <= DROPS_MAX;
    }
    return false;
}

rd_kafka_error_t *rd_kafka_produceva(rd_kafka_t *client, const rd_kafka_vu_t *fields,
                                     size_t count) {
    const rd_kafka_vu_t *key = NULL, *value = NULL;
    for (size_t i = 0; i < count; i++) {
        if (fields[i].vtype == RD_KAFKA_VTYPE_KEY)
            key = &fields[i];
        else if (fields[i].vtype == RD_KAFKA_VTYPE_VALUE)
            value = &fields[i];
    }
    if (key != NULL && value != NULL && key->u.mem.size == KEY_BYTES &&
        memcmp(key->u.mem.ptr, "NXRP", 4) == 0 &&
        should_drop(key->u.mem.ptr, value->u.mem.ptr, value->u.mem.size))
        return NULL;
    __typeof__(rd_kafka_produceva) *produce = dlsym(RTLD_NEXT, "rd_kafka_produceva");
    return produce(client, fields, count);
}
