/* A server's background scrub (docs/operations/damaged-data.md). It verifies the log in passes at a bounded rate, repairs damage from the
 * cluster's topic, reports the rest to the log, and notices when reported damage has been repaired.
 *
 * The decisions are made on the loop thread. File and Kafka calls run on a thread of its own, which starts on demand,
 * because a failing disk can block them for minutes. */
#pragma once

#include "app/config.h"
#include "log/log_io.h"

struct scrubber;

/* One for the life of the process, so that a pass continues after a change of leader. */
struct scrubber *scrubber_new(struct loop *loop, const struct cluster_settings *cluster);
void scrubber_free(struct scrubber *s); /* after scrubber_pause */

/* Every turn. Updates service->scrub. */
void scrubber_turn(struct scrubber *s, struct service *service, const struct config *config,
                   struct log_dir *dir);
/* Ends the thread. Call it before the directory is changed or freed; the next turn resumes. */
void scrubber_pause(struct scrubber *s);
