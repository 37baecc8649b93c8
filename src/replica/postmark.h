/* The postmark of a record that nodes write into the partition that they share: the record's key. Its
 * value goes with it. Pure functions; any thread. src/replica/FORMAT.md has its bytes. */
#pragma once

#include "base/bytes.h"

#define POSTMARK_BYTES 112
#define POSTMARK_VERSION 2 /* the newest that is read; see `refuses_old_nodes` */
#define LOG_ID_BYTES 16

enum postmark_kind {
    POSTMARK_DATA = 1,   /* a piece of the log */
    POSTMARK_CLAIM = 2,  /* "I lead from here on"; the value is that of a report */
    POSTMARK_BEAT = 3,   /* "I still lead" */
    POSTMARK_RESIGN = 4, /* "I lead no more"; the value names who should */
    POSTMARK_REPORT = 5, /* how a node is: changes nothing */
};

/* Flags of DATA. */
#define PIECE_WHOLE 1        /* it ends with a frame */
#define PIECE_ENDS_SEGMENT 2 /* what follows stands at the begin of the next one */
/* Flag of REPORT: the sender found that the topic has lost records (N7 in node.h). */
#define REPORT_GAP 1

struct postmark {
    uint8_t kind, flags;
    /* The header has version 2 instead of 1, at which every release up to 0.11 exits and asks to be upgraded. */
    bool refuses_old_nodes;
    uint8_t log_id[LOG_ID_BYTES]; /* random, made once: tells a topic that was made anew */
    uint64_t segment_bytes;
    uint64_t epoch;    /* of the sender's leadership; of a claim: the one that it is for */
    uint64_t sender;   /* random, of this start of its process; never 0 */
    uint64_t position; /* DATA: of the value; BEAT: the end of what was sent; else the log's end */
    uint64_t chain;    /* DATA: over the log before it; else over what the sender had read */
    int64_t seen;      /* not DATA: offset of the last accepted record that the sender had read */
    int64_t sent_ms;   /* on the sender's own clock, which nobody else can read */
    uint64_t init_end; /* the first CLAIM: where the log that `nixie cluster init` uploads ends */
    uint64_t
        joined; /* REPORT: 1 + offset of the sender's first report; UINT64_MAX until it is known */
};

/* Writes POSTMARK_BYTES, with a sum over them and the value. */
void postmark_put(uint8_t *p, const struct postmark *e, struct span value);
/* True if the key names that log, even if the record is damaged or of a newer version. NULL matches any log. */
bool postmark_is_of_log(struct span key, const uint8_t *log_id);
/* ERR_CORRUPT: it is none, or its sum is wrong. ERR_VERSION: of a newer program. */
enum err postmark_get(struct span key, struct span value, struct postmark *ret) MUST_CHECK;
