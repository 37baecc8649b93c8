/* The parts of a running source: its reader, sender, watcher and schema fetcher. Internal to this folder. Loop thread. */
#pragma once

#include "sources/postgres/table.h"
#include "sources/runner/outbox_catch_up.h"
#include "sources/runner/session.h"
#include "sources/runner/sources.h"

struct schema_fetcher;
struct source_observer;
struct source_sender;
struct source_watcher;
struct source_write_back;

#define SENDER_WORKERS 4
enum source_part {
    PART_READER,
    PART_SENDER, /* one for each worker */
    PART_WRITE_BACK = PART_SENDER + SENDER_WORKERS,
    PART_OBSERVER,
    PART_WATCHER,
    PART_FETCHER,
    PART_COUNT
};

struct runner;

/* The PART_READER takes a source's records. Each function gets the result of `create`. */
struct reader_type {
    void *(*create)(struct runner *r);
    void (*turn)(void *reader);
    /* False once the connector has been told to take no more records. NULL if the sender cannot return any to it. */
    bool (*is_taking)(void *reader);
    /* True while stored records have yet to be acknowledged or deleted. */
    bool (*is_settling)(void *reader);
    /* Blocks until the reader's thread has ended. */
    void (*destroy)(void *reader);
};

extern const struct reader_type broker_reader, outbox_reader;

struct runner {
    struct service *service;
    struct source_definition *definition;
    struct span name;
    bool is_paused;
    bool is_closing;             /* nothing new begins, and the parts close their handles */
    atomic_bool is_memory_tight; /* the reader keeps small buffers; also read by its thread */
    atomic_bool has_batch;       /* set by that thread; stays set until all batches are stored */
    bool forgets_missing_queues; /* at the reader's next report */
    const struct reader_type *reader_type;
    void *reader;
    struct source_sender *sender;
    struct source_write_back *write_back;
    struct source_observer *observer;
    struct source_watcher *watcher;
    struct schema_fetcher *fetcher;
    struct source_session *sessions[PART_COUNT];

    /* Set by the parts. */
    struct source_totals totals;
    struct source_progress progress;
    char registry_warning[SOURCE_TEXT_MAX];
    char queue_error[SOURCE_TEXT_MAX]; /* of a dead-letter queue that was read before; or empty */
    int64_t queue_error_since;
    bool is_connected, is_full;
    int64_t oldest_row_at; /* as in struct source_status */
    int64_t overdue_since; /* when the outbox's rows became overdue */
    char overdue
        [SOURCE_TEXT_MAX]; /* why its lowest row waits, once it is overdue; otherwise empty */
    char table_id[OUTBOX_TABLE_ID_SIZE]; /* of the outbox that it reads; otherwise empty */

    struct buf stalls;
    bool has_watched_long_enough; /* on its current connection, to find a stall */
    uint64_t stored_end;          /* the log position after the last batch */
};

struct service *sources_service(const struct sources *all);
/* NULL if the source does not exist, or cannot run on this server. */
const struct runner *sources_find_runner(const struct sources *all, struct span name);
/* As tickets_request, for the `reader` of an outbox. */
enum catch_up_state outbox_request_read(void *reader, struct span queue, uint64_t ticket);

/* The runner that has this table_id, or NULL. */
const struct runner *sources_find_reader(const struct sources *all, const char *table_id);

/* Each _new sets the part's members of the runner. Each _free blocks until the part's thread has ended. */

/* The sender also runs the write-back and the observer. */
void source_sender_new(struct runner *r);
void source_sender_turn(struct source_sender *sender);
/* True from the start of a send until its outcomes are recorded. */
bool source_sender_is_settling(const struct source_sender *sender);
/* True if a round that began by this time of the loop's clock has not ended. */
bool source_sender_has_round_since(const struct source_sender *sender, int64_t began_by);
void source_sender_free(struct source_sender *sender);

void source_write_back_new(struct runner *r);
void source_write_back_turn(struct source_write_back *write_back);
bool source_write_back_is_settling(const struct source_write_back *write_back);
void source_write_back_free(struct source_write_back *write_back);

void source_observer_new(struct runner *r);
void source_observer_turn(struct source_observer *observer);
void source_observer_free(struct source_observer *observer);

void source_watcher_new(struct runner *r);
void source_watcher_turn(struct source_watcher *watcher);
void source_watcher_free(struct source_watcher *watcher);

void schema_fetcher_new(struct runner *r);
void schema_fetcher_turn(struct schema_fetcher *fetcher);
void schema_fetcher_free(struct schema_fetcher *fetcher);

/* True if outbound work is off, or a restore holds it. An operator's own requests to a broker ignore the hold. */
bool sources_are_disabled(const struct service *service);
