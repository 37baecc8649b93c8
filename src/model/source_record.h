/* The data of sources that the engine, the connectors and the client share. Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* Where a record came from. An unknown text is empty, and an unknown number is -1. */
struct source_origin {
    struct span topic; /* where it failed, and where a redrive sends it; live: where it was read */
    struct span consumer; /* group, connector or subscription */
    /* A key's or partition's letters are redriven in the order of `offset`, else of `timestamp`, else of their deaths. */
    int64_t partition, offset, attempts;
    struct span message_id; /* shown as the offset, for a broker whose offsets are not numbers */
    int64_t timestamp;      /* of the original record */
    struct span root_class; /* the innermost cause */
    struct span dialect;    /* "spring" */
    struct span format;     /* of the payload, if the broker knows it: "avro" or "protobuf" */
    struct span schema;     /* the broker's definition, below 64 KiB */
    struct span read_from;  /* the dead-letter topic or queue */
    int64_t read_partition, read_offset;
    struct span note; /* for the operator: "The original record is gone." */
    struct span
        native; /* the connector's own data for sending, up to 64 KiB; untrusted after an import */
    bool
        is_incomplete; /* the content is not the whole record, so only an edited copy can be redriven */
    bool needs_target;                   /* a redrive must name the topic */
    bool is_live, is_possible_duplicate; /* not set by connectors */
    /* A bad row of an outbox table, whose `topic` is its queue. It is also live, because a redrive gives it to workers. */
    bool is_outbox_row;
    bool is_unparsed; /* such a row's payload is its column `message`, which is no valid message */
};

#define SOURCE_ORIGIN_UNKNOWN                                                                      \
    ((struct source_origin){.partition = -1,                                                       \
                            .offset = -1,                                                          \
                            .attempts = -1,                                                        \
                            .timestamp = -1,                                                       \
                            .read_partition = -1,                                                  \
                            .read_offset = -1})

#define SOURCE_ORIGIN_TEXT_MAX 1024
#define SOURCE_NATIVE_MAX ((size_t)64 * 1024)

/* Appends the stored form, a message's provenance. Texts are cut to their limit and made valid UTF-8. */
void source_origin_pack(const struct source_origin *origin, struct buf *out);
/* False if `packed` is empty or malformed. The spans point into it. */
bool source_origin_unpack(struct span packed, struct source_origin *ret);

/* True if a send to this topic puts the letter back where it was collected. */
bool source_origin_returns_to(const struct source_origin *origin, struct span topic);

/* A record that names no topic is taken to come from the one that the operator chooses for it. */
static inline bool source_origin_may_be(const struct source_origin *origin, struct span topic) {
    return origin->topic.n == 0 || span_equal(origin->topic, topic);
}

/* Appends at most `max` bytes of a foreign text, with '?' for each byte that is not valid UTF-8. */
void source_text_add(struct span text, size_t max, struct buf *out);

/* For a name in the form of a URL, a pattern may also match just the last segment. */
bool source_pattern_matches(struct span pattern, struct span name);

/* How far one partition was read. Both parts are opaque to all but the connector. */
struct source_position {
    struct span name, value;
};

/* Whether a source would promptly collect the second death of a letter that it sent. */
enum source_coverage {
    COVERAGE_BEHIND, /* paused, disconnected or lagging */
    COVERAGE_FULL,   /* the server has no room */
    COVERAGE_CURRENT,
    COVERAGE_AT_MAX, /* it has collected its `max` */
};

/* Where a changed definition may find letters that the previous one could not. */
enum source_backlog { BACKLOG_NONE, BACKLOG_IN_NEW_QUEUES, BACKLOG_IN_ALL_QUEUES };

/* Identifies one redrive of one letter. The creation time distinguishes the ids of different servers. */
struct redrive_mark {
    uint64_t id; /* 0: none */
    uint16_t redrive_count;
    int64_t created_at;
};

void redrive_mark_write(struct redrive_mark mark, struct buf *out);
/* Keeps a written mark unique although probes reuse a redrive count. 0 adds nothing, and the parser ignores the addition. */
void redrive_mark_add_attempt(uint32_t attempt, struct buf *out);
struct redrive_mark redrive_mark_parse(struct span text); /* all zero if it is malformed */

/* The members of a source's definition, ended by NULL. */
extern const char *const source_members[];
/* Writes them to an empty buffer as canonical JSON: in a fixed order, and without null and empty ones. */
void source_members_write(const struct json *object, struct buf *out);
