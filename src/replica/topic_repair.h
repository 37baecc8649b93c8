/* Repairs damaged ranges of a node's log from the cluster's topic (docs/operations/damaged-data.md). It reads through a transport of its
 * own, validates records by the rules of every node (judge.h), and finds its offsets in the file `replica`. So it shares
 * nothing with a running replica, and works before the log is open. Any one thread. */
#pragma once

#include "log/log_repair.h"
#include "replica/carrier.h"

struct topic_repair;

/* Borrows all arguments. Returns 0, or -errno if the file `replica` cannot be read. */
int topic_repair_new(const struct log_config *files, const struct log_ranges *damage,
                     struct carrier transport, struct topic_repair **ret) MUST_CHECK;

enum topic_repair_next {
    TOPIC_REPAIR_AGAIN, /* a record was read */
    TOPIC_REPAIR_WAIT,  /* for the transport */
    TOPIC_REPAIR_DONE,  /* nothing is left to repair, or the topic has nothing more */
};
enum topic_repair_next topic_repair_step(struct topic_repair *t);

/* May be called at any time. Frees `t`. */
struct log_repair_result topic_repair_finish(struct topic_repair *t);
