/* Selects, ranks and writes the causes that an alert lists. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/watch.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/health.h"
#include "engine/letters.h"

#define ALERT_TITLE_BYTES_MAX 256

struct causes {
    struct json_writer w;
    struct buf out; /* a JSON array, which the caller ends and releases */
    enum alert_kind kind;
    int64_t since, until; /* of the announcements of new or regressed causes */
    uint64_t incident;    /* of ALERT_FAILING, ALERT_UNHEALTHY and ALERT_OBJECTIVE */
    const struct incident_view *objective; /* of the last: the incident that the alert leads with */
    size_t n;          /* all that are selected; ALERT_CAUSES_SHOWN are written */
    size_t unresolved; /* of the n */
    uint64_t retrying; /* messages of the n */
    size_t muted;
    bool quotes_values, is_for_chat;
    uint64_t top_rank;
    /* Of the first cause written; valid until the next change: */
    struct engine *engine;
    uint64_t top_key;
    struct span top_title;
    /* Of ALERT_REDRIVE_STOPPED: it lists the jobs that await approval instead of the others; when the last one stopped. */
    bool is_approval;
    int64_t last_stopped_at;
    char key[GROUP_KEY_SIZE]; /* of the last cause written */
};

void alert_causes_init(struct causes *c, enum alert_kind kind, int64_t since, int64_t until);
/* Sets only the counts. */
void alert_causes_count(struct causes *c, const struct watch *w, struct engine *e, int64_t now);
/* Sets the counts, and writes the causes that matter most. Invalidates message views. */
void alert_causes_put(struct causes *c, const struct watch *w, struct engine *e, int64_t now);
/* Writes the member `retrying_causes`, if causes without dead letters are failing more than the `listed` ones. */
void alert_causes_put_retrying(const struct causes *listed, const struct watch *w, struct engine *e,
                               int64_t now, struct json_writer *out);

/* Appends the title of the first cause and a dash, if there is one. A phone may show no more of an alert. */
void alert_add_top_error(const struct causes *c, struct buf *out);

/* These ignore muted causes. */
bool group_is_involved(const struct group_view *g);
bool group_is_failing(const struct group_view *g);
bool cause_is_failing(struct engine *e, int64_t now, uint64_t key);
/* True if the cause is acknowledged, or its error has an open page (src/alerts/README.md#known-causes). */
bool cause_is_known(const struct watch *w, struct engine *e, uint64_t key, int64_t now);
/* True if its letters are only stored in the queue of the query. */
bool group_has_other_owner(struct engine *e, const struct group_view *g);
/* True if a message with this error is retrying, or has died after `since`. */
bool error_continues(struct engine *e, int64_t now, struct span queue, uint64_t error,
                     int64_t since);

/* The member `link`, to the console's page about a queue, a cause or a redrive. Nothing without the console's address. */
void alert_put_link(struct json_writer *w, struct span desk, const char *screen, struct span name);
void alert_put_time(struct json_writer *w, const char *name, int64_t ms); /* null for 0 */
