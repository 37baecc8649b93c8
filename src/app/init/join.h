/* The checks of `nixie init --cluster`, which keep a node from serving alone. Functions that return false have printed the error. One
 * thread. */
#pragma once

#include "app/init/setup.h"
#include "base/bytes.h"

/* Validates the options as the server validates its settings. Each is NULL if it was not given. */
bool join_check_options(const char *cluster, const char *node,
                        const char *kafka_properties) MUST_CHECK;

/* Refuses the log of a single server, and a nixie.conf that would start one. `kept_config` is the text of the file that stays, or NULL
 * if a new one is written. */
bool join_check_installation(const struct setup *s, const struct buf *kept_config) MUST_CHECK;
