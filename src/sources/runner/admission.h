/* Decides before each round which of its letters the destination can take (sources/room.h). */
#pragma once

#include "sources/room.h"

/* What is known about one destination. Zeros are the initial state. A round works on its own copy. */
struct admission {
    uint64_t topic; /* a hash */
    uint32_t job;   /* for which the limits were read */
    int64_t used_at, limits_read_at;
    struct destination_limits limits;
    struct room room;
};

/* The destinations that a source has recently sent to. Zeros are an empty list. Loop thread. */
struct admissions {
    struct admission *items;
    size_t count;
};
/* Valid until the next call. */
struct admission *admissions_need(struct admissions *all, struct span topic);

struct admission_verdict {
    size_t count;                   /* of the leading deliveries that go now */
    char obstacle[SOURCE_TEXT_MAX]; /* why the next one has to wait, or empty */
};
/* Reads the broker, and refuses the deliveries that may never go. False after source_fail(). The sender's thread. */
bool admission_decide(struct admission *a, const struct connector *connector, void *writer,
                      uint32_t job, struct source_delivery *deliveries, size_t count,
                      struct admission_verdict *ret);
/* Call after the send, with the deliveries that it was given. */
void admission_note_sent(struct admission *a, const struct source_delivery *deliveries,
                         size_t count);
