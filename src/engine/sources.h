/* The operations of sources: definitions, storing records with their positions, and letters that are sent
 * to a broker. A source fills the queue of its name. engine.h says what holds for all operations. */
#pragma once

#include "model/source_record.h"
#include "model/triage.h"

struct engine;

#define SOURCES_MAX 100

/* -- definitions (sources.c) ------------------------------------------------------------------- */

/* Valid until the next write. */
struct source_view {
    struct span name;
    struct span text;              /* of the definition */
    const struct json *definition; /* the engine reads only `allow`, `live` and `outbox` */
    bool is_paused;
};

bool engine_source(const struct engine *e, struct span name, struct source_view *ret);
bool engine_source_at(const struct engine *e, size_t index, struct source_view *ret); /* by name */
bool engine_source_position(const struct engine *e, struct span name, size_t index,
                            struct source_position *ret);

struct source_put {
    struct span name, definition;
    bool is_live;     /* a queue that has to be created is ordered by key */
    bool writes_back; /* letters that die from now on are written back */
    bool is_dry_run;  /* only checks */
    enum source_backlog backlog;
};
/* Creates or replaces a source. Positions stay, also those of a removed one that filled the same queue from the same kind of
 * broker. ERR_TOO_LARGE at SOURCES_MAX,
 * ERR_TOO_MANY_QUEUES, ERR_DISK_FULL. */
enum err engine_source_put(struct engine *e, int64_t now, const struct source_put *put,
                           const struct act *act) MUST_CHECK;
/* For these two, the source must exist. ERR_DISK_FULL. */
enum err engine_source_pause(struct engine *e, int64_t now, struct span name, bool is_paused,
                             const struct act *act) MUST_CHECK;
/* Keeps the queue and the positions. Unsent letters become dead again. */
enum err engine_source_remove(struct engine *e, int64_t now, struct span name,
                              const struct act *act) MUST_CHECK;

/* Cancels the queue's jobs that send to the broker, and makes its unsent letters dead again. Letters in a request that is in
 * progress follow if it fails. *ret_count leaves them out. The source must exist. ERR_DISK_FULL. */
enum err engine_source_withdraw(struct engine *e, int64_t now, struct span name,
                                const struct act *act, uint64_t *ret_count) MUST_CHECK;

/* -- dead-letter queues and their backlog (backlog.c) ------------------------------------------ */

/* The dead-letter queues that the source has read, by name. The name is valid until the next write. */
bool engine_source_queue_at(const struct engine *e, struct span name, size_t index,
                            struct span *ret_queue);
/* Without disk space, the next two do nothing, so call them whenever they apply. */
/* Stores that the source has read the queue. Once it has caught up, every letter from there is a new failure, whatever its age. */
void engine_source_note_queue(struct engine *e, struct span name, struct span queue,
                              bool has_caught_up);
/* Stores that the source has collected the backlog of all queues that exist now. */
void engine_source_note_caught_up(struct engine *e, int64_t now, struct span name);
/* ERR_DISK_FULL. */
enum err engine_source_forget_queue(struct engine *e, struct span name,
                                    struct span queue) MUST_CHECK;

/* -- storing (intake.c) ------------------------------------------------------------------------ */

#define OPERATOR_SKIP_CLASS "Skipped" /* the error class of a skip that names none */

struct source_item {
    struct span key, payload, envelope, provenance;      /* the headers are in the envelope */
    struct span error_class, error, detail, fingerprint; /* UTF-8, within their limits */
    struct span identity, sent_id;                       /* as in sources/connector.h */
    enum reason reason;                                  /* REASON_NONE: a message for workers */
    int64_t died_at, available_at;                       /* 0: unknown */
    int64_t died_after;                                  /* as in sources/connector.h */
    bool follows_backlog;                                /* likewise */
    int64_t ttl_ms;                                      /* 0: the queue's */
    uint8_t attempts;                                    /* 1..LIMIT_POLICY_RETRIES */
    bool is_identity_weak, is_redelivered, is_incomplete;
    struct redrive_mark mark;
    int64_t enqueued_at;        /* as in sources/connector.h */
    const char *broker_headers; /* likewise */
    uint64_t digest;            /* of a letter's content; the same for its next death */
    uint64_t copy_key; /* the same for a letter that a trial copied and for its original; 0: none */
    struct source_position checkpoint; /* the position after this item; its name may be empty */
};

struct source_intake {
    const struct source_item *items;
    size_t count;
    const struct source_position *positions;
    size_t position_count;
    const struct act *skipped_by; /* for the audit entry of `source skip`, or NULL */
    bool counts_letters;          /* for engine_source_collected */
    bool is_log;                  /* as in struct connector */
    bool is_copy;                 /* the records stay in the broker */
    bool is_budgeted;             /* engine_source_store may return OK before all is `done` */
    uint64_t (*digest_of)(const void *ctx,
                          const struct message_view *m); /* of a stored letter; may be NULL */
    const void *ctx;
    /* Progress, initially 0: items processed, and those stored as letters and as messages. */
    size_t done, collected, consumed;
    size_t prefetched;
};

/* Any one item fits a frame. So does a full batch, unless it has many positions or long histories to rewrite. */
struct source_limits {
    size_t batch_items, batch_bytes;
    size_t item_bytes; /* without the error texts */
};
struct source_limits engine_source_limits(const struct engine *e);

/* The new letters of all batches with `counts_letters` since the source was added. */
uint64_t engine_source_collected(const struct engine *e, struct span name);
/* How many more live records the queue takes, if it may hold `backlog` unfinished messages. */
uint64_t engine_source_room(const struct engine *e, struct span name, uint64_t backlog);
/* True once the sent letters that the items may be compared with are cached. */
bool engine_source_prefetch(struct engine *e, struct span name, struct source_intake *intake);
/* Writes the items and the positions as one frame. A batch that exceeds a frame takes several, and
 * each then includes the checkpoints of its items. After ERR_DISK_FULL, ERR_MEMORY_FULL or ERR_TOO_MANY_QUEUES,
 * the call can be repeated. ERR_NO_QUEUE if the source is gone. */
enum err engine_source_store(struct engine *e, int64_t now, struct span name,
                             struct source_intake *intake) MUST_CHECK;

/* -- sending (outbound.c; see also lanes.h and cohorts.h) ------------------------------------------------------------ */

struct outbound_selection {
    uint64_t *ids;
    size_t count, count_max, bytes_max; /* one message may exceed bytes_max */
};

/* False while the disk has no room to record outcomes. */
bool engine_outbound_has_room(const struct engine *e);
uint64_t engine_outbound_count(const struct engine *e, struct span name);

/* Sent letters stay open while their source is behind. */
void engine_source_set_coverage(struct engine *e, struct span name, enum source_coverage coverage);

/* Selects the queue's letters after *cursor, and advances it. */
void engine_write_back_select(struct engine *e, int64_t now, struct span name,
                              struct letter_place *cursor, struct outbound_selection *s);
/* The place up to which letters were written back. */
struct letter_place engine_write_back_cursor(const struct engine *e, struct span name);
enum err engine_write_back_advance(struct engine *e, struct span name,
                                   struct letter_place cursor) MUST_CHECK;
