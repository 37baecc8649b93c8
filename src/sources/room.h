/* How many letters a destination can take without harm (src/sources/README.md#room). Only arithmetic; any thread.
 *
 * R1 Unsettled letters take at most half of a length limit, and none enters its last quarter. Letters that are put back may fill it.
 * R2 Under a time to live, the queue holds at most what its consumers settle in half of that time. While that is unknown, letters go in
 *    small bursts, each after most of the previous one has left.
 * R3 After a burst that may have expired, the next one is a single letter, and follows a pause that doubles each time.
 * R4 Letters can be slower than live messages, so a window of unsettled letters follows the time that they themselves take. */
#pragma once

#include "sources/connector.h"

struct room_mark {
    int64_t at, count;
};

/* R4: letters that were sent within a second, and whose time is being measured. */
struct room_probe {
    int64_t letters; /* 0: there is none */
    int64_t sent,
        sent_at;     /* the value of `sent` after the last of them, and the time of the first */
    int64_t ahead;   /* the messages up to the last of them */
    int64_t goal;    /* the value of `taken` at which they have left; 0: not known yet */
    int64_t seen_at; /* the latest reading that may have included one */
    bool has_waited; /* one may have been undelivered for a quarter of the time to live */
};

/* The history of one destination. Zeros are the initial state. */
struct room {
    struct destination_load load; /* the latest reading */
    int64_t read_at;              /* 0: there is none */
    int64_t credit;               /* the letters that its time to live still allows */

    int64_t sent, sent_bytes; /* all letters so far */
    /* At the latest reading, plus the letters sent since then. The second of each pair includes the messages that consumers hold. */
    int64_t depth, total;
    int64_t own, unsettled; /* at most so many of those are letters */
    int64_t depth_min;      /* without letters that a lagging reading may count twice */
    /* Values of `sent` at two times. The letters after the older one may be missing from a reading. */
    struct room_mark counted, recent;

    int64_t taken, taken_at; /* all messages that consumers settled, and when the last one left */
    struct room_mark earlier, later; /* values of `taken`; the rate counts from the earlier one */

    int64_t burst, burst_at; /* the letters that remain of it, and its start */
    unsigned stalls;         /* consecutive bursts during which nothing was taken */
    int64_t resume_at;       /* 0 unless the latest burst is one of those */

    int64_t window; /* 0: as large as the first burst */
    struct room_probe probe;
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
