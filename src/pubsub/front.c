/* The front end's life cycle (service/front.h). It shares the HTTP port. */
#include "pubsub/pubsub.h"
#include "pubsub/state.h"

#include "base/mem.h"

#include <stdlib.h>

static const struct setting rows[] = {{0}};

static void *start(struct service *s, const void *settings) {
    (void)settings;
    struct pubsub *p = mem_alloc(sizeof *p);
    p->service = s;
    return p;
}

static void release(void *self) {
    free(self);
}

const struct front pubsub_front = {
    .name = "pubsub",
    .rows = rows,
    .start = start,
    .free = release,
};
