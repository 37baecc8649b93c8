/* An engine on a simulated disk whose bits flip and whose sectors become unreadable. */
#pragma once

#define RIG_SEGMENT_BYTES LOG_SEGMENT_BYTES_MIN

#include "base/le.h"
#include "engine/damage.h"
#include "engine/store/context.h"
#include "log/format.h"
#include "log/log_damage.h"
#include "sim/cold_cache.h"
#include "topology_rig.h"

#include <errno.h>
#include <inttypes.h>

#define SEGMENT ((uint64_t)RIG_SEGMENT_BYTES)
#define BAD_SECTORS_MAX 256

static struct log_io rotting_io;
static uint64_t bad_sectors[BAD_SECTORS_MAX]; /* positions */
static size_t bad_sector_count;

static inline int read_around_bad_sectors(void *ctx, int handle, int64_t offset, void *p,
                                          size_t n) {
    uint8_t header[SEGMENT_HEADER_BYTES];
    if (bad_sector_count > 0 && crash_io_table.read(ctx, handle, 0, header, sizeof header) == 0) {
        uint64_t position = le_get64(header + 16) * SEGMENT + (uint64_t)offset;
        for (size_t i = 0; i < bad_sector_count; i++)
            if (bad_sectors[i] < position + n && position < bad_sectors[i] + CRASH_SECTOR)
                return -EIO;
    }
    return crash_io_table.read(ctx, handle, offset, p, n);
}

static inline struct log_config tolerant_config(struct crash_io *disk) {
    rotting_io = crash_io_table;
    rotting_io.read = read_around_bad_sectors;
    return (struct log_config){.io = &rotting_io,
                               .io_ctx = disk,
                               .segment_bytes = RIG_SEGMENT_BYTES,
                               .tolerates_damage = true};
}

/* After a failure, only the disk is left. */
static inline enum err damage_open(struct rig *r, struct log_findings *ret_findings) {
    const struct log_config config = tolerant_config(r->disk);
    r->engine = engine_new(1);
    const struct log_reader reader = engine_reader(r->engine);
    enum err e = log_open(&config, &reader, &r->log, ret_findings, &(struct log_trouble){0});
    if (e != OK) {
        engine_free(r->engine);
        return e;
    }
    engine_attach(r->engine, r->log);
    while (engine_begin(r->engine, r->now))
        continue;
    return OK;
}

static inline void damage_begin(struct rig *r, uint64_t seed) {
    bad_sector_count = 0;
    *r = (struct rig){.disk = crash_io_new(seed), .now = RIG_START};
    enum err e = damage_open(r, &(struct log_findings){0});
    assert(e == OK);
}

/* A clean stop. It also empties the caches of the log. */
static inline void damage_stop(struct rig *r) {
    rig_commit(r);
    log_force_mark(r->log);
    rig_commit(r);
    rig_close(r);
    crash_io_restart(r->disk, true);
}

static inline const char *segment_name(uint64_t position) {
    static char name[48];
    snprintf(name, sizeof name, "segment-%016" PRIu64, position / SEGMENT);
    return name;
}

static inline const uint8_t *disk_at(const struct rig *r, uint64_t position) {
    int64_t size;
    return crash_io_bytes(r->disk, segment_name(position), &size) + position % SEGMENT;
}

static inline void flip(struct rig *r, uint64_t position, unsigned bit) {
    const uint8_t byte = *disk_at(r, position) ^ (uint8_t)(1U << bit);
    crash_io_poke(r->disk, segment_name(position), (int64_t)(position % SEGMENT), &byte, 1);
}

static inline void lose_sector(uint64_t position) {
    assert(bad_sector_count < BAD_SECTORS_MAX);
    bad_sectors[bad_sector_count++] = position - position % CRASH_SECTOR;
}

/* NULL if the message is gone. */
static inline const struct slot *slot_of(const struct rig *r, uint64_t id) {
    uint32_t i = slot_find(&r->engine->st, id);
    return i ? slot_at(&r->engine->st, i) : NULL;
}

static inline bool is_set_aside(const struct rig *r, uint64_t id) {
    const struct engine_state *st = &r->engine->st;
    const struct slot *m = slot_of(r, id);
    return m && m->state == STATE_DEAD &&
           span_equal_str(group_at(st, slot_letter(st, m)->group)->image.error_class, DAMAGE_CLASS);
}

static inline void settle_down(struct rig *r) {
    cold_start(r->log);
    while (cold_tick(r->engine, r->log, r->now))
        rig_commit(r);
    log_prefetch_stop(r->log);
    rig_commit(r);
}

/* Writes garbage in the queue `churn`, and lets compaction work. */
static inline void churn(struct rig *r) {
    static const uint8_t garbage[30000];
    const struct message_new m = {.payload = span_of(garbage, sizeof garbage), .ttl_ms = -1};
    CHECK(engine_enqueue(r->engine, r->now, s("churn"), &m, 1, &(struct enqueued){0}) == OK);
    CHECK(engine_queue_delete(r->engine, r->now, s("churn"), true, &(struct act){0}) == OK);
    settle_down(r);
    cold_clean(r->engine, r->log);
    rig_commit(r);
}

/* False if compaction does not remove the segment of that position. */
static inline bool compact_past(struct rig *r, uint64_t position) {
    for (int i = 0;
         i < 2000 && (log_oldest(r->log) <= position / SEGMENT || log_is_dropping(r->log)); i++)
        churn(r);
    settle_down(r);
    return log_oldest(r->log) > position / SEGMENT;
}

/* A copy of the intact record there, as a backup has it. */
struct saved_record {
    struct buf bytes;
    struct log_record record;
};

static inline struct saved_record save_record(const struct rig *r, uint64_t position) {
    struct saved_record saved = {.bytes.max = SIZE_MAX};
    buf_add(&saved.bytes, disk_at(r, position), record_view(disk_at(r, position), 0).bytes);
    assert(saved.bytes.p != NULL);
    saved.record = record_view(saved.bytes.p, position);
    return saved;
}
