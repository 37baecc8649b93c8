/* The front end's life cycle (service/front.h). It shares the HTTP port. */
#include "protocols/pubsub/pubsub.h"
#include "protocols/pubsub/transport.h"

#include "base/mem.h"
#include "engine/topics.h"
#include "wire/pubsub/resource.h"

#include <stdlib.h>

#define PROJECT_DEFAULT "default"

struct pubsub_settings {
    const char *project;
};

static const struct setting rows[] = {
    {.name = "pubsub-project",
     .value = "PROJECT",
     .otherwise = PROJECT_DEFAULT,
     .help = "Pub/Sub project that is the vhost /, so that its queues have plain names"},
    {0},
};

static void *new_settings(struct identities *identities) {
    (void)identities;
    struct pubsub_settings *s = mem_alloc(sizeof *s);
    s->project = PROJECT_DEFAULT;
    return s;
}

static bool set(void *settings, int id, const char *text, struct trouble *t) {
    (void)id;
    ((struct pubsub_settings *)settings)->project = text;
    return resource_project_is_valid(span_str(text)) ||
           trouble_say(t, "must consist of 1 to 100 letters, digits and -_.:~+");
}

static void load_settings(struct service *s, const struct pubsub_settings *settings) {
    s->pubsub_project = span_str(settings->project);
    engine_set_root_project(s->engine, s->pubsub_project);
}

static void reload(void *self, const void *settings) {
    load_settings(((struct pubsub *)self)->service, settings);
}

static void *start(struct service *s, const void *settings) {
    load_settings(s, settings);
    struct pubsub *p = mem_alloc(sizeof *p);
    p->service = s;
    p->server = rpc_server_new(p);
    return p;
}

static void reauthorize(void *self) {
    rpc_server_reauthorize(((struct pubsub *)self)->server);
}

static int64_t turn(void *self, int64_t now) {
    (void)now;
    rpc_server_turn(((struct pubsub *)self)->server);
    return TIME_NEVER;
}

static bool is_busy(const void *self) {
    const struct pubsub *p = self;
    return rpc_server_is_busy(p->server);
}

static void drain(void *self) {
    rpc_server_drain(((struct pubsub *)self)->server);
}

/* The HTTP server counts the REST calls. */
static unsigned inflight(const void *self) {
    unsigned count = 0;
    const struct rpc_server *s = ((const struct pubsub *)self)->server;
    for (const struct rpc_call *c = LIST_FIRST(&s->calls); c != NULL; c = LIST_NEXT(c, link))
        count += c->stream != NULL;
    return count;
}

static unsigned gauges(const void *self, struct gauge gauges[FRONT_GAUGES]) {
    const struct rpc_server *s = ((const struct pubsub *)self)->server;
    gauges[0] = (struct gauge){"nixie_pubsub_connections", "Open gRPC connections.",
                               grpc_server_connections(s->grpc)};
    gauges[1] =
        (struct gauge){"nixie_pubsub_streams", "Open StreamingPull calls.", s->stream_count};
    gauges[2] =
        (struct gauge){"nixie_pubsub_calls", "Other Pub/Sub calls in progress.", s->unary_count};
    return 3;
}

static void release(void *self) {
    struct pubsub *p = self;
    rpc_server_free(p->server);
    free(p);
}

const struct front pubsub_front = {
    .name = "pubsub",
    .rows = rows,
    .settings_new = new_settings,
    .set = set,
    .settings_free = free,
    .start = start,
    .reload = reload,
    .reauthorize = reauthorize,
    .turn = turn,
    .is_busy = is_busy,
    .drain = drain,
    .inflight = inflight,
    .gauges = gauges,
    .free = release,
};
