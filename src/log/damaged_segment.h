/* Finds the intact records of one damaged segment in memory. */
#pragma once

#include "log/damaged_log.h"

struct damaged_segment {
    uint8_t *p; /* corrected in place */
    size_t n;
    uint64_t position; /* of p[0] */
    const struct damage_reader *reader;
    struct buf *corrections; /* receives a uint64_t for each corrected bit: position * 8 + bit */
    /* results */
    size_t used;        /* only zeros or old contents follow */
    size_t unsynced;    /* from here on, a torn write may have left old contents */
    size_t end;         /* where the scan stopped */
    uint32_t last_kind; /* of the last frame; 0 if there is none or it is damaged */
};

/* Scans the frames that follow the segment header. Returns the reader's error. */
enum err damaged_segment_scan(struct damaged_segment *s) MUST_CHECK;
