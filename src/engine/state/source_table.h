/* The definitions and positions of sources, sorted by kind, source and name. Internal to src/engine/. */
#pragma once

#include "log/log.h"
#include "log/record.h"
#include "model/source_record.h"

struct engine_state;

#define LATE_RETURN_TOPICS 8

/* The owner of the entry that lists a cluster's members. It is not valid UTF-8, so no source has this name. */
#define CLUSTER_MEMBERS_SOURCE "\377cluster"

/* engine/return_time.h */
struct late_return {
    uint64_t topic; /* a hash */
    int64_t ms, at; /* the longest time, and when the latest one was measured */
};

struct source_entry {
    struct record_source image; /* its spans point into texts */
    char *texts;
    uint64_t position;
    size_t record_bytes;
    struct json *definition; /* the parsed value of a definition */
    /* Not durable. */
    enum source_coverage coverage;
    int64_t behind_at;    /* when it last stored records while it was not current */
    int64_t caught_up_at; /* the latest time at which it had no backlog */
    struct late_return late[LATE_RETURN_TOPICS];
};

struct source_table {
    struct source_entry *items;
    size_t count;
};

void source_table_release(struct source_table *table);
/* The entry with the key's kind, source and name, or NULL. Entries move when the table changes. */
struct source_entry *source_entry_find(const struct source_table *table,
                                       const struct record_source *key);
/* One of a source's entries of that kind, or NULL past the last. */
struct source_entry *source_entry_at(const struct source_table *table, enum source_entry_kind kind,
                                     struct span source, size_t index);

/* False if it is empty, or has only the list of a cluster's members. */
bool source_table_has_sources(const struct source_table *table);

void apply_source(struct engine_state *st, const struct record_source *r, uint64_t position,
                  size_t bytes);
