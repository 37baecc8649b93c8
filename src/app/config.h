/* What `nixie serve` was told, as the server needs it: its own settings, those of the front ends, and who may
 * come. Loop thread. */
#pragma once

#include "alerts/alerts.h"
#include "app/cluster_settings.h"
#include "app/fronts.h"
#include "app/proxy_settings.h"
#include "base/limits.h"
#include "base/logging.h"
#include "engine/reports.h"
#include "model/policy/defaults.h"
#include "service/identity.h"
#include "service/service.h"
#include "service/settings.h"

#include <stdbool.h>

struct config {
    const char *data;
    bool requires_data, durability_none;
    char *token;               /* NULL: none */
    const char *token_setting; /* the text of the setting that gave it */
    const char *token_name;
    const char *tls_cert, *tls_key;
    const char *secrets_dir;
    struct alerts_settings alerts;
    struct policy_defaults defaults;
    struct proxy proxy;
    bool insecure, outbound, test_clock, is_check;
    enum log_level log_level;
    enum log_format log_format;
    struct service_limits limits;
    int64_t segment_bytes, data_bytes_max, disk_timeout_ms;
    int64_t clock_grace_ms;
    struct report_limits reports;
    int64_t memory_bytes_max;   /* 0: no limit */
    unsigned succeeded_percent; /* of the log's room, for succeeded messages */
    unsigned compaction_ratio;
    int64_t scrub_rate; /* bytes per second; 0: off */
    int64_t scrub_interval_ms;
    struct cluster_settings cluster;
    struct identities identities;
    struct settings *settings; /* the texts that all others point to */
};

/* Reads the arguments after "serve", the environment and the file of --config; those of the front ends into
 * their settings, which go before the config does. When help was asked for it was printed, and that is all.
 * NULL: `t` says what is wrong, and there are no front ends. */
struct config *config_read(struct fronts *fronts, int argc, char **argv, struct trouble *t);
/* The same for a server that runs: what changes at a start only is as it was. `fronts` is to be filled: they have
 * settings, and are not started. */
struct config *config_read_again(const struct config *running, struct fronts *fronts, int argc,
                                 char **argv, struct trouble *t);
void config_free(struct config *c); /* NULL is fine */

/* On standard output, as a file of settings has them: what was given with where it comes from, the rest as a
 * comment. */
void config_print(const struct config *c);
