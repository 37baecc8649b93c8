/* Runs the sources that the engine stores (docs/sources/overview.md). Loop thread, on the leader only. */
#pragma once

#include "base/bytes.h"

struct connector;
struct credential_provider;
struct front;
struct source_definition;
struct sources; /* service->sources */

extern const struct front sources_front;

#define OUTBOX_OVERDUE_MS (5 * 60 * 1000)

enum source_state {
    SOURCE_STARTING,
    SOURCE_RUNNING,
    SOURCE_PAUSED,
    SOURCE_FULL, /* the disk, the memory or the backlog is at its limit */
    SOURCE_FAILING,
    SOURCE_DISABLED, /* outbound work is off, or a restore holds it */
};
const char *source_state_name(enum source_state state);

/* Since this server began to lead. */
struct source_totals {
    uint64_t collected, consumed; /* dead letters; live records */
    uint64_t repeated; /* outbox rows that had been stored before, or had a known idempotency key */
    uint64_t sent, lost, errors;
    int64_t lost_at; /* when `lost` last grew */
};

/* Valid until the next loop iteration. */
struct source_status {
    const char *name, *kind;
    enum source_state state;
    bool is_held;   /* by a restore */
    bool is_paused; /* or disabled; an outbox with an overdue row is failing even so */
    bool removes_records;
    bool is_stalled; /* as in struct source_progress */
    int64_t lag;     /* -1: unknown */
    bool is_outbox;
    bool is_overdue; /* its lowest row has stayed for OUTBOX_OVERDUE_MS */
    int64_t
        oldest_row_at; /* when its oldest row was created; 0 if there is none, or it is unknown */
    uint64_t unsent;   /* redriven, and not yet confirmed by the broker */
    const char *error, *warning; /* UTF-8; empty if there is none */
    int64_t failing_since;       /* 0: not failing */
    struct source_totals totals;
    struct credential_provider *credentials, *registry_credentials; /* or NULL */
    struct span stalls;   /* a JSON array, as the connector's watch() wrote it */
    bool may_miss_stalls; /* it watches groups, but has not done so for long enough to find one */
};

/* The age of an outbox's oldest row; 0 without one. */
static inline int64_t source_oldest_seconds(const struct source_status *s, int64_t now) {
    return s->oldest_row_at != 0 && now > s->oldest_row_at ? (now - s->oldest_row_at) / 1000 : 0;
}

/* What `totals.lost` counts. */
static inline const char *source_loss_text(const struct source_status *s) {
    return s->is_outbox ? "rows that another reader deleted from the outbox"
                        : "records that the broker removed before the source read them";
}

/* False past the last source. `all` may be NULL. */
bool sources_status_at(const struct sources *all, size_t index, struct source_status *ret);
bool sources_status(const struct sources *all, struct span name, struct source_status *ret);
/* True if the server can afford another source. Otherwise it fills `ret_reason`, which has SOURCE_TEXT_MAX bytes. */
bool sources_have_room(const struct sources *all, const struct connector *connector,
                       char *ret_reason);
/* Makes a definition use the credential providers of the running source, if that has the same definition. */
void sources_share_credentials(const struct sources *all, struct source_definition *d);
/* The source stops failing for the missing dead-letter queues that only a pattern has selected. */
void sources_forget_missing_queues(struct sources *all, struct span name);
/* Call after a source was stored or removed. */
void sources_refresh(struct sources *all);
