#include "sources/runner/budget.h"

#include "base/system_memory.h"

#include <inttypes.h>
#include <malloc.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#define MIB (UINT64_C(1) << 20)
#ifdef __SANITIZE_THREAD__
#define STACK_BYTES (4 * MIB) /* a stack also holds the sanitizer's thread-local data */
#else
#define STACK_BYTES (MIB / 2)
#endif
#define HEAP_BYTES (8 * MIB)       /* the charge of a source */
#define HEAP_PEAK_BYTES (64 * MIB) /* what it may take with large records */
enum { ARENAS = 8 };

static const struct resource {
    const char *name, *remedy;
    unsigned percent; /* of the limit, for all sources */
    bool is_bytes;
} resources[RESOURCE_COUNT] = {
    [RESOURCE_MEMORY] = {"memory", "the memory limit", 30, true},
    [RESOURCE_ADDRESS_SPACE] = {"address space", "ulimit -v or -d", 30, true},
    [RESOURCE_THREADS] = {"threads", "ulimit -u or TasksMax=", 75, false},
    [RESOURCE_DESCRIPTORS] = {"file descriptors", "ulimit -n or LimitNOFILE=", 50, false},
};

static uint64_t charge_of(const struct connector *connector, enum source_resource resource) {
    /* librdkafka has threads and pipes for each client and broker; HTTP has a connection for each request. */
    bool is_kafka = strcmp(connector->name, "kafka") == 0;
    bool is_http = strcmp(connector->name, "sqs") == 0 || strcmp(connector->name, "pubsub") == 0;
    uint64_t threads = is_kafka ? 32 : 10;
    const uint64_t charges[RESOURCE_COUNT] = {
        [RESOURCE_MEMORY] = HEAP_BYTES,
        [RESOURCE_ADDRESS_SPACE] = HEAP_BYTES + threads * STACK_BYTES,
        [RESOURCE_THREADS] = threads,
        [RESOURCE_DESCRIPTORS] = is_kafka || is_http ? 96 : 16};
    return charges[resource];
}

/* -- the process ------------------------------------------------------------------------------- */

static uint64_t soft_limit(__rlimit_resource_t resource) {
    struct rlimit r;
    return getrlimit(resource, &r) == 0 ? r.rlim_cur : UINT64_MAX;
}

void source_budget_prepare_process(void) {
    /* Each further arena reserves 64 MiB of address space, and retains freed memory of its own. */
    (void)mallopt(M_ARENA_MAX, soft_limit(RLIMIT_AS) == UINT64_MAX ? ARENAS : 1);
    /* The default also applies to the threads of libraries. */
    pthread_attr_t attributes;
    if (pthread_attr_init(&attributes) != 0)
        return;
    if (pthread_attr_setstacksize(&attributes, STACK_BYTES) == 0)
        (void)pthread_setattr_default_np(&attributes);
    pthread_attr_destroy(&attributes);
}

static void measure(struct source_budget *b) {
    enum { SIZE, RESIDENT, DATA = 5, COLUMNS };
    char line[160] = "", *at = line;
    FILE *f = fopen("/proc/self/statm", "re");
    if (f == NULL)
        return;
    bool is_read = fgets(line, sizeof line, f) != NULL;
    fclose(f);
    uint64_t bytes[COLUMNS] = {0};
    for (size_t i = 0; is_read && i < COLUMNS; i++)
        bytes[i] = strtoull(at, &at, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
    b->in_use[RESOURCE_MEMORY] = bytes[RESIDENT];
    b->in_use[RESOURCE_ADDRESS_SPACE] = bytes[soft_limit(RLIMIT_AS) == UINT64_MAX ? DATA : SIZE];
}

struct source_budget source_budget_read(void) {
    struct source_budget b = {
        .limit = {[RESOURCE_MEMORY] = system_memory_limit(),
                  [RESOURCE_ADDRESS_SPACE] = MIN(soft_limit(RLIMIT_AS), soft_limit(RLIMIT_DATA)),
                  [RESOURCE_THREADS] = system_thread_limit(),
                  [RESOURCE_DESCRIPTORS] = soft_limit(RLIMIT_NOFILE)}};
    measure(&b);
    return b;
}

/* -- accounting -------------------------------------------------------------------------------- */

void source_budget_charge(struct source_budget *b, const struct connector *connector) {
    for (enum source_resource i = 0; i < RESOURCE_COUNT; i++)
        b->charged[i] += charge_of(connector, i);
}

static uint64_t share_of(const struct source_budget *b, enum source_resource resource) {
    uint64_t limit = b->limit[resource], percent = resources[resource].percent;
    return limit / 100 * percent + limit % 100 * percent / 100;
}

bool source_budget_is_tight(const struct source_budget *b) {
    return b->charged[RESOURCE_MEMORY] / HEAP_BYTES * HEAP_PEAK_BYTES >
           share_of(b, RESOURCE_MEMORY);
}

bool source_budget_allows(const struct source_budget *b, const struct connector *connector,
                          char ret_reason[static SOURCE_TEXT_MAX]) {
    for (enum source_resource i = 0; i < RESOURCE_COUNT; i++) {
        const struct resource *r = &resources[i];
        uint64_t limit = b->limit[i], charge = charge_of(connector, i);
        if (limit == UINT64_MAX)
            continue;
        uint64_t share = share_of(b, i);
        uint64_t room = share - MIN(share, b->charged[i]);
        if (r->is_bytes) { /* the rest of the server may have taken more than its share */
            uint64_t taken = b->in_use[i] + MIN(HEAP_PEAK_BYTES, limit / 8);
            room = MIN(room, limit - MIN(limit, taken));
        }
        if (charge <= room)
            continue;
        uint64_t unit = r->is_bytes ? MIB : 1;
        const char *suffix = r->is_bytes ? " MiB" : "";
        snprintf(ret_reason, SOURCE_TEXT_MAX,
                 "not enough %s: the source needs %" PRIu64 "%s, and sources have %" PRIu64
                 " left of the limit of %" PRIu64 "%s; remove a source or raise %s",
                 r->name, charge / unit, suffix, room / unit, limit / unit, suffix, r->remedy);
        return false;
    }
    return true;
}
