/* The front end of one server: what is done once a turn, and at its end. */
#include "protocols/amqp/front.h"
#include "protocols/amqp/settings.h"

#include "base/mem.h"
#include "model/rabbitmq/version.h"

#include <assert.h>
#include <stdlib.h>

enum {
    KEEP_BYTES = 256 * 1024,        /* a buffer that grew larger is freed after the turn */
    JSON_MOST = 64 * 1024 * 1024,   /* of a table of the largest frame, all of it escaped */
    PACKED_MOST = 16 * 1024 * 1024, /* of an envelope, or a property list */
};

struct amqp *amqp_new(struct service *s, const struct amqp_config *config) {
    struct amqp *a = mem_alloc(sizeof *a);
    a->service = s;
    a->config = *config;
    s->amqp_product = span_str(config->product);
    consumers_set_ack_timeout(s->consumers, config->ack_timeout_ms);
    a->pool = method_pool_new();
    buf_init(&a->scratch, PACKED_MOST);
    buf_init(&a->name, PACKED_MOST);
    buf_init(&a->json, JSON_MOST);
    buf_init(&a->packed, PACKED_MOST);
    buf_init(&a->packed_envelope, PACKED_MOST + ENVELOPE_BYTES_MAX);
    buf_init(&a->headers, PACKED_MOST);
    buf_init(&a->sink, CONN_OUT_MAX);
    heartbeat_init(a);
    amqp_work_init(a);
    return a;
}

void amqp_free(struct amqp *a) {
    if (a == NULL)
        return;
    assert(a->sessions == NULL);
    amqp_work_release(a);
    purges_release(a);
    heartbeat_release(a);
    method_pool_free(a->pool);
    buf_release(&a->scratch);
    buf_release(&a->name);
    buf_release(&a->json);
    buf_release(&a->packed);
    buf_release(&a->packed_envelope);
    buf_release(&a->headers);
    buf_release(&a->sink);
    free(a);
}

void amqp_turn(struct amqp *a) {
    if (a->awaits_disk_space && service_has_room(a->service)) {
        session_look_at_disk(a);
        loop_again(a->service->loop); /* to commit and deliver the messages that waited */
    }
    session_flush_dirty(a);
    if (a->failed != NULL || a->dirty != NULL)
        loop_again(a->service->loop);
    buf_trim(&a->json, KEEP_BYTES);
    buf_trim(&a->packed, KEEP_BYTES);
    buf_trim(&a->packed_envelope, KEEP_BYTES);
    buf_trim(&a->headers, KEEP_BYTES);
    buf_trim(&a->scratch, KEEP_BYTES);
    buf_trim(&a->sink, KEEP_BYTES);
}

void amqp_drain(struct amqp *a) {
    a->is_draining = true;
    while (publishings_go_on(a))
        continue; /* they were taken */
    for (struct session *s = a->sessions, *next; s != NULL; s = next) {
        next = s->next;
        session_drain(s);
    }
}

unsigned amqp_inflight(const struct amqp *a) {
    unsigned n = settler_is_returning(a->service->settler);
    for (const struct session *s = a->sessions; s != NULL; s = s->next)
        n += byte_queue_size(&s->held) > 0 || s->bodies != NULL;
    return n;
}

/* -- as the server sees it ------------------------------------------------------------------- */

static struct amqp_config config_of(const struct amqp_settings *t) {
    return (struct amqp_config){.product = t->product,
                                .keeps_integers = t->keeps_integers,
                                .version = RABBITMQ_VERSION,
                                .ack_timeout_ms = t->ack_timeout_ms};
}

static void *start(struct service *s, const void *settings) {
    const struct amqp_config config = config_of(settings);
    return amqp_new(s, &config);
}

static void reload(void *self, const void *settings) {
    struct amqp *a = self;
    a->config = config_of(settings);
    a->service->amqp_product = span_str(a->config.product);
    consumers_set_ack_timeout(a->service->consumers, a->config.ack_timeout_ms);
}

static void reauthorize(void *self) {
    const struct amqp *a = self;
    for (struct session *s = a->sessions; s != NULL; s = s->next)
        access_renew(s);
}

static void work(void *self) {
    amqp_work(self);
}

static int64_t turn(void *self, int64_t now) {
    (void)now;
    amqp_turn(self);
    return TIME_NEVER;
}

static void drain(void *self) {
    amqp_drain(self);
}

static unsigned inflight(const void *self) {
    return amqp_inflight(self);
}

static unsigned gauges(const void *self, struct gauge gauges[FRONT_GAUGES]) {
    const struct amqp *a = self;
    uint64_t channels = 0;
    for (const struct session *s = a->sessions; s != NULL; s = s->next)
        channels += s->channel_count;
    gauges[0] =
        (struct gauge){"nixie_amqp_connections", "Open AMQP connections.", a->session_count};
    gauges[1] = (struct gauge){"nixie_amqp_channels", "Open AMQP channels.", channels};
    gauges[2] = (struct gauge){"nixie_amqp_unroutable_total",
                               "Published messages that reached no queue.", a->unroutable_total};
    return 3;
}

static void release(void *self) {
    amqp_free(self);
}

const struct front amqp_front = {
    .name = "amqp",
    .rows = amqp_rows,
    .settings_new = amqp_settings_new,
    .set = amqp_settings_set,
    .source_is_read = amqp_settings_source_is_read,
    .check = amqp_settings_check,
    .doors = amqp_settings_doors,
    .settings_free = amqp_settings_free,
    .start = start,
    .reload = reload,
    .reauthorize = reauthorize,
    .protocol = &amqp_protocol,
    .work = work,
    .turn = turn,
    .drain = drain,
    .inflight = inflight,
    .gauges = gauges,
    .free = release,
};
