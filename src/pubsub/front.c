/* The front end's life cycle (service/front.h). It shares the HTTP port. */
#include "pubsub/pubsub.h"
#include "pubsub/state.h"

#include "base/mem.h"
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
}

static void reload(void *self, const void *settings) {
    load_settings(((struct pubsub *)self)->service, settings);
}

static void *start(struct service *s, const void *settings) {
    load_settings(s, settings);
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
    .settings_new = new_settings,
    .set = set,
    .settings_free = free,
    .start = start,
    .reload = reload,
    .free = release,
};
