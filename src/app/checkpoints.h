/* Runs a server's checkpointer: its steps on the loop, and its file calls on the background thread. */
#pragma once

#include "engine/checkpoint.h"
#include "net/loop.h"

struct service;

/* Zero is the initial state. */
struct checkpoints {
    struct loop_aside aside; /* first */
    struct checkpointer *checkpointer;
    struct checkpointer_stats reported;
    bool is_working;
};

/* Does nothing until the service has a log, and while it is stopping. */
void checkpoints_turn(struct checkpoints *c, const struct service *s);
/* After loop_finish_asides, and before the log's directory is freed. */
void checkpoints_release(struct checkpoints *c);
