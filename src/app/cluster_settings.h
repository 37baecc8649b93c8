/* What `nixie serve` is told of the cluster that it belongs to. Loop thread. */
#pragma once

#include "replica/report.h"
#include "service/setting.h"

struct cluster_settings {
    char *brokers, *topic;           /* NULL: it belongs to none */
    char *properties;                /* of the client of Kafka; NULL: none */
    const char *node;                /* its name */
    const char *host;                /* where others reach it; NULL: the machine's name */
    char *status_host, *status_port; /* NULL: no status port */
    bool is_preferred_leader;
    int64_t election_timeout_ms; /* 0: the default */
};

extern const struct setting cluster_rows[]; /* the last has no name */

bool cluster_set(struct cluster_settings *c, int id, const char *text, struct trouble *t);
/* The same for the row with that name, which must exist. */
bool cluster_set_by_name(struct cluster_settings *c, const char *name, const char *text,
                         struct trouble *t);
/* `may_be_public`: listeners may leave loopback. */
bool cluster_check(const struct cluster_settings *c, bool may_be_public, struct trouble *t);
void cluster_settings_release(struct cluster_settings *c);

/* "kafka://b1:9092,b2:9092/topic". The caller frees both. */
bool cluster_url(const char *text, char **ret_brokers, char **ret_topic, struct trouble *t);
/* The whole file; the caller frees it. */
bool cluster_properties(const char *path, char **ret, struct trouble *t);
