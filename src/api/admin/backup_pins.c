#include "api/admin/backup_pins.h"

#include "base/hash.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

enum { PINS_MAX = 16 }; /* a further pin replaces the one that has been idle longest */

struct pin {
    uint64_t name_hash;
    uint64_t first, last;
    int64_t expires_at; /* 0: unused */
};

struct held_segment {
    struct loop_aside closing; /* first */
    struct held_segment *next;
    uint64_t number;
    struct log_copy *file;
};

struct backup_pins {
    struct service *service;
    struct pin pins[PINS_MAX];
    struct held_segment *held; /* newest first */
    uint64_t evicted;          /* the newest segment that was given up for lack of space */
    bool is_active;            /* there may be a pin or a held segment */
};

struct backup_pins *backup_pins_new(struct service *s) {
    struct backup_pins *p = mem_alloc(sizeof *p);
    p->service = s;
    return p;
}

void backup_pins_free(struct backup_pins *p) {
    for (struct held_segment *h = p->held, *next; h != NULL; h = next) {
        next = h->next;
        log_copy_free(h->file);
        free(h);
    }
    free(p);
}

/* -- pins -------------------------------------------------------------------------------------- */

/* Returns the pin with that name, or else the one to replace. */
static struct pin *find_pin(struct backup_pins *p, uint64_t name_hash) {
    struct pin *oldest = p->pins;
    for (struct pin *pin = p->pins; pin < p->pins + PINS_MAX; pin++) {
        if (pin->name_hash == name_hash)
            return pin;
        if (pin->expires_at < oldest->expires_at)
            oldest = pin;
    }
    return oldest;
}

void backup_pins_set(struct backup_pins *p, int64_t now, struct span name, uint64_t first,
                     uint64_t last) {
    uint64_t name_hash = hash64(name, 0);
    *find_pin(p, name_hash) = (struct pin){name_hash, first, last, now + BACKUP_PIN_IDLE_MS};
    p->is_active = true;
}

void backup_pins_remove(struct backup_pins *p, struct span name) {
    uint64_t name_hash = hash64(name, 0);
    struct pin *pin = find_pin(p, name_hash);
    if (pin->name_hash == name_hash)
        *pin = (struct pin){0};
}

void backup_pins_renew(struct backup_pins *p, int64_t now, uint64_t segment) {
    for (struct pin *pin = p->pins; pin < p->pins + PINS_MAX; pin++)
        if (pin->expires_at != 0 && pin->first == segment)
            pin->expires_at = now + BACKUP_PIN_IDLE_MS;
}

static bool is_pinned(const struct backup_pins *p, uint64_t segment) {
    for (const struct pin *pin = p->pins; pin < p->pins + PINS_MAX; pin++)
        if (pin->expires_at != 0 && segment >= pin->first && segment <= pin->last)
            return true;
    return false;
}

static int64_t expire_pins(struct backup_pins *p, int64_t now) {
    int64_t next = TIME_NEVER;
    for (struct pin *pin = p->pins; pin < p->pins + PINS_MAX; pin++) {
        if (pin->expires_at <= now)
            *pin = (struct pin){0};
        else
            next = MIN(next, pin->expires_at);
    }
    return next;
}

/* -- segments ---------------------------------------------------------------------------------- */

static void close_file(struct loop_aside *a) {
    log_copy_free(((struct held_segment *)a)->file);
}

static void on_closed(struct loop_aside *a) {
    free(a);
}

/* Closing a removed file frees its blocks, which takes too long for the loop. */
static void release(const struct backup_pins *p, struct held_segment **link) {
    struct held_segment *h = *link;
    *link = h->next;
    h->closing = (struct loop_aside){.work = close_file, .done = on_closed};
    loop_aside(p->service->loop, &h->closing);
}

/* Returns the number of compacted segments that remain held. */
static uint64_t release_unpinned(struct backup_pins *p, uint64_t oldest) {
    uint64_t compacted = 0;
    for (struct held_segment **link = &p->held; *link != NULL;) {
        if (is_pinned(p, (*link)->number)) {
            compacted += (*link)->number < oldest;
            link = &(*link)->next;
        } else {
            release(p, link);
        }
    }
    return compacted;
}

static void evict(struct backup_pins *p, uint64_t oldest) {
    if (p->evicted == 0 || !is_pinned(p, p->evicted))
        log_warn("no room to keep compacted segments for a running backup, which may fail");
    p->evicted = oldest - 1;
    while (p->held != NULL)
        release(p, &p->held);
}

static void hold(struct backup_pins *p, uint64_t number) {
    struct log_copy *file;
    uint64_t bytes;
    if ((p->held != NULL && p->held->number == number) ||
        log_copy_new(p->service->log, number, &file, &bytes) < 0)
        return;
    struct held_segment *h = mem_alloc(sizeof *h);
    *h = (struct held_segment){.next = p->held, .number = number, .file = file};
    p->held = h;
}

int64_t backup_pins_turn(struct backup_pins *p, int64_t now) {
    if (!p->is_active)
        return TIME_NEVER;
    int64_t next_expiry = expire_pins(p, now);
    uint64_t oldest = log_extent(p->service->log).first_segment;
    uint64_t compacted = release_unpinned(p, oldest);
    if (compacted > 0 && !log_copy_has_room(p->service->log, compacted))
        evict(p, oldest);
    if (is_pinned(p, oldest))
        hold(p, oldest);
    p->is_active = next_expiry != TIME_NEVER;
    return next_expiry;
}

int backup_pins_open(struct backup_pins *p, uint64_t segment, struct log_copy **ret_copy,
                     uint64_t *ret_bytes) {
    const struct log_extent log = log_extent(p->service->log);
    if (segment >= log.first_segment)
        return log_copy_new(p->service->log, segment, ret_copy, ret_bytes);
    for (const struct held_segment *h = p->held; h != NULL; h = h->next)
        if (h->number == segment) {
            *ret_copy = log_copy_share(h->file);
            *ret_bytes = log.segment_bytes;
            return 0;
        }
    return segment <= p->evicted && is_pinned(p, segment) ? -ENOSPC : -ENOENT;
}
