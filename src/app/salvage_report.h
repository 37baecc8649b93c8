/* The report of `nixie log salvage` on standard output. One thread. */
#pragma once

#include "engine/salvage.h"
#include "log/damaged_log.h"

/* Zeros are an empty report. */
struct salvage_report {
    uint64_t segment_bytes;
    uint64_t lost_bytes, lost_messages, redelivered;
    bool has_loss; /* of any data, or of any change to it */
    /* the line being printed, and its last range of numbers, which is not printed yet */
    bool has_line;
    enum salvage_finding kind;
    struct span queue;
    uint64_t first, last;
};

void salvage_report_damage(struct salvage_report *r, const struct damage *d);
/* Consecutive findings of one kind and queue share a line. `queue` must stay valid until it ends. */
void salvage_report_finding(struct salvage_report *r, enum salvage_finding kind, struct span queue,
                            uint64_t number);
void salvage_report_end_line(struct salvage_report *r);
