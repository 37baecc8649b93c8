#include "sources/runner/admission.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"

#include <stdio.h>

enum { LIMITS_VALID_MS = 10000, FORGET_MS = 600000 };

#define TOPIC(d) (int)span_cut_utf8((d)->topic, 256).n, (const char *)(d)->topic.p

struct admission *admissions_need(struct admissions *all, struct span topic) {
    const uint64_t hash = hash64(topic, 0);
    const int64_t now = clock_awake_ms();
    for (size_t i = all->count; i-- > 0;)
        if (now - all->items[i].used_at >= FORGET_MS)
            all->items[i] = all->items[--all->count];
    size_t i = 0;
    while (i < all->count && all->items[i].topic != hash)
        i++;
    if (i == all->count) {
        all->items = mem_grow(all->items, ++all->count * sizeof *all->items);
        all->items[i] = (struct admission){.topic = hash};
    }
    all->items[i].used_at = now;
    return &all->items[i];
}

/* The limits are read again for each job, because an operator may just have changed them. */
static bool read_broker(struct admission *a, const struct connector *connector, void *writer,
                        uint32_t job, const struct source_delivery *deliveries, size_t count) {
    if (a->limits_read_at == 0 || a->job != job ||
        clock_awake_ms() - a->limits_read_at >= LIMITS_VALID_MS) {
        struct destination_limits limits =
            a->limits_read_at != 0 ? a->limits : DESTINATION_UNLIMITED;
        if (connector->read_limits != NULL && !connector->read_limits(writer, deliveries, &limits))
            return false;
        a->limits = limits;
        a->job = job;
        a->limits_read_at = clock_awake_ms();
    }
    if (!room_needs_reading(&a->room, &a->limits, deliveries, count, clock_awake_ms()))
        return true;
    struct destination_load load =
        a->room.read_at != 0
            ? a->room.load
            : (struct destination_load){.waiting = -1, .prefetch = -1, .settled = -1};
    if (!connector->read_load(writer, deliveries, &load))
        return false;
    if (load.messages >= 0)
        room_note_reading(&a->room, &a->limits, &load, clock_awake_ms());
    else /* the send reports a missing queue */
        a->limits.messages_max = a->limits.bytes_max = a->limits.ttl_ms = -1;
    return true;
}

/* Returns the number of leading deliveries that remain. */
static size_t refuse_unforced(struct source_delivery *deliveries, size_t count) {
    char text[SOURCE_TEXT_MAX];
    snprintf(text, sizeof text,
             "the topic %.*s is compacted, so the record could replace a newer value of its key; "
             "--force sends it anyway",
             TOPIC(deliveries));
    size_t forced = 0;
    for (size_t i = 0; i < count; i++) {
        forced += forced == i && deliveries[i].is_forced;
        if (!deliveries[i].is_forced)
            source_delivery_settle(&deliveries[i], SOURCE_REFUSED, span_str(text));
    }
    return forced;
}

static void describe(const struct source_delivery *d, enum room_obstacle obstacle,
                     char ret[static SOURCE_TEXT_MAX]) {
    switch (obstacle) {
    case ROOM_ENOUGH:
        break;
    case ROOM_NEVER_FITS:
        snprintf(ret, SOURCE_TEXT_MAX, "the letter alone exceeds the length limit of %.*s",
                 TOPIC(d));
        break;
    case ROOM_FULL:
        snprintf(
            ret, SOURCE_TEXT_MAX, "%.*s %s", TOPIC(d),
            d->is_return
                ? "has reached its length limit"
                : "has no room for more letters, because the rest of its length limit is kept for live messages; they follow when its consumers catch up, or the limit is raised");
        break;
    case ROOM_NO_CONSUMER:
        snprintf(ret, SOURCE_TEXT_MAX, "%.*s has no consumer, so the letters could expire there",
                 TOPIC(d));
        break;
    case ROOM_WOULD_EXPIRE:
        snprintf(
            ret, SOURCE_TEXT_MAX,
            "messages can expire in %.*s, so further letters follow only as its consumers take them",
            TOPIC(d));
        break;
    }
}

bool admission_decide(struct admission *a, const struct connector *connector, void *writer,
                      uint32_t job, struct source_delivery *deliveries, size_t count,
                      struct admission_verdict *ret) {
    *ret = (struct admission_verdict){0};
    if (!read_broker(a, connector, writer, job, deliveries, count))
        return false;
    if (a->limits.is_compacted && !deliveries->is_return)
        count = refuse_unforced(deliveries, count);
    enum room_obstacle obstacle;
    ret->count = room_count(&a->room, &a->limits, deliveries, count, &obstacle);
    if (obstacle == ROOM_ENOUGH)
        return true;
    struct source_delivery *next = &deliveries[ret->count];
    char text[SOURCE_TEXT_MAX];
    describe(next, obstacle, text);
    if (obstacle == ROOM_NEVER_FITS)
        source_delivery_settle(next, SOURCE_REFUSED, span_str(text));
    else if (!next->is_return)
        memcpy(ret->obstacle, text, sizeof text);
    else if (ret->count == 0) /* no consumer is expected to make room */
        source_deliveries_settle(deliveries, count, SOURCE_REFUSED, text);
    return true;
}

void admission_note_sent(struct admission *a, const struct source_delivery *deliveries,
                         size_t count) {
    for (const struct source_delivery *d = deliveries; d < deliveries + count; d++)
        if (d->outcome == SOURCE_SENT || (d->outcome == SOURCE_RETRY && d->result[0] != '\0'))
            room_note_send(&a->room, d->record.value.n);
}
