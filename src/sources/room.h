/* How many letters a destination can take without harm (src/sources/README.md#room). Only arithmetic; any thread.
 *
 * R1 Under a length limit, letters enter only the first half of a queue. Letters that are put back may fill it.
 * R2 Under a time to live, the queue holds at most what its consumers take in half of that time. While that is unknown, letters go in small
 *    bursts, each after most of the previous one has left.
 * R3 After a burst that may have expired, the next one is a single letter, and follows a pause that doubles each time. */
#pragma once

#include "sources/connector.h"

/* The history of one destination. Zeros are the initial state. */
struct room {
    struct destination_load load; /* the latest reading */
    int64_t read_at;              /* 0: there is none */
    int64_t credit;               /* the letters that its time to live still allows */

    int64_t sent, sent_bytes; /* all letters so far */
    int64_t own;              /* at most so many of them are still in the queue */
    int64_t depth;            /* at the latest reading, plus the letters sent since then */
    int64_t depth_min;        /* the same without letters that a lagging reading may count twice */
    /* Values of `sent` at two times. The letters after the older one may be missing from a reading. */
    struct room_mark {
        int64_t at, count;
    } counted, recent;

    int64_t taken, taken_at; /* all messages that consumers took, and when the last one left */
    struct room_mark earlier, later; /* values of `taken`; the rate counts from the earlier one */

    int64_t burst, burst_at; /* the letters that remain of it, and its start */
    unsigned stalls;         /* consecutive bursts during which nothing was taken */
    int64_t resume_at;       /* 0 unless the latest burst is one of those */
};

/* The letters that a time to live allows while the consumers' rate is unknown. */
int64_t room_first_burst(int64_t ttl_ms);

/* False if the limits do not restrict these letters, or if the latest reading still covers them. */
bool room_needs_reading(const struct room *r, const struct destination_limits *limits,
                        const struct source_delivery *deliveries, size_t count, int64_t now);
void room_note_reading(struct room *r, const struct destination_limits *limits,
                       const struct destination_load *load, int64_t now);

enum room_obstacle {
    ROOM_ENOUGH,
    ROOM_NEVER_FITS, /* the letter alone exceeds the limit */
    ROOM_FULL,
    ROOM_NO_CONSUMER,
    ROOM_WOULD_EXPIRE,
};
/* The number of leading deliveries that may be sent now. *ret says what holds back the next one. */
size_t room_count(const struct room *r, const struct destination_limits *limits,
                  const struct source_delivery *deliveries, size_t count, enum room_obstacle *ret);
/* For each letter that may have reached the queue. */
void room_note_send(struct room *r, size_t bytes);
