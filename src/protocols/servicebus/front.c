/* The front end as the server sees it (service/front.h). */
#include "protocols/servicebus/servicebus.h"

#include "base/mem.h"
#include "protocols/servicebus/admin/admin.h"
#include "protocols/servicebus/directory.h"
#include "protocols/servicebus/session.h"
#include "protocols/servicebus/settings.h"
#include "protocols/servicebus/transaction.h"

#include <assert.h>
#include <stdlib.h>

enum { SCRATCH_KEEP_BYTES = 256 * 1024 };

static bool is_amqp1(struct span header) {
    return span_equal(header, span_of(AMQP1_SASL_HEADER, AMQP1_PROTOCOL_HEADER_BYTES)) ||
           span_equal(header, span_of(AMQP1_PROTOCOL_HEADER, AMQP1_PROTOCOL_HEADER_BYTES));
}

static void *start(struct service *s, const void *settings) {
    struct servicebus *sb = mem_alloc(sizeof *sb);
    sb->service = s;
    sb->settings = settings;
    sb->sessions_due_at = TIME_NEVER;
    TAILQ_INIT(&sb->transactions);
    amqp1_converter_init(&sb->converter);
    buf_init(&sb->message, SIZE_MAX);
    buf_init(&sb->additions, SIZE_MAX);
    buf_init(&sb->idempotency_key, SIZE_MAX);
    buf_init(&sb->reply_body, SIZE_MAX);
    s->amqp_guest = (struct amqp_guest){.protocol = &sb_protocol, .ctx = sb, .accepts = is_amqp1};
    sb_directory_register(sb);
    sb_admin_register(sb);
    return sb;
}

static void release_scratch(struct servicebus *sb) {
    amqp1_converter_release(&sb->converter);
    buf_release(&sb->message);
    buf_release(&sb->additions);
    buf_release(&sb->idempotency_key);
    buf_release(&sb->reply_body);
}

static void release(void *self) {
    struct servicebus *sb = self;
    assert(LIST_EMPTY(&sb->connections));
    sb->service->amqp_guest = (struct amqp_guest){0};
    sb_directory_unregister(sb);
    release_scratch(sb);
    free(sb);
}

static void reload(void *self, const void *settings) {
    ((struct servicebus *)self)->settings = settings;
}

static void reauthorize(void *self) {
    const struct servicebus *sb = self;
    for (struct sb_connection *c = LIST_FIRST(&sb->connections); c != NULL;
         c = LIST_NEXT(c, in_all))
        sb_links_reauthorize(c);
}

static void work(void *self) {
    sb_sessions_review(self);
    sb_transactions_expire(self);
}

static int64_t turn(void *self, int64_t now) {
    (void)now;
    struct servicebus *sb = self;
    sb_connections_flush(sb);
    if (sb->message.cap + sb->reply_body.cap + sb->converter.payload.cap > SCRATCH_KEEP_BYTES)
        release_scratch(sb);
    return sb->sessions_due_at;
}

static bool is_busy(const void *self) {
    const struct servicebus *sb = self;
    return !LIST_EMPTY(&sb->dirty);
}

static void drain(void *self) {
    struct servicebus *sb = self;
    sb->is_draining = true;
    for (struct sb_connection *c = LIST_FIRST(&sb->connections), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, in_all);
        sb_connection_drain(c);
    }
}

static unsigned inflight(const void *self) {
    const struct servicebus *sb = self;
    unsigned n = 0;
    for (struct sb_connection *c = LIST_FIRST(&sb->connections); c != NULL;
         c = LIST_NEXT(c, in_all))
        n += sb_connection_has_output(c);
    return n;
}

static unsigned gauges(const void *self, struct gauge ret[FRONT_GAUGES]) {
    const struct servicebus *sb = self;
    ret[0] = (struct gauge){"nixie_servicebus_connections", "Open AMQP 1.0 connections.",
                            sb->connection_count};
    ret[1] = (struct gauge){"nixie_servicebus_links", "Open AMQP 1.0 links.", sb->link_count};
    return 2;
}

const struct front servicebus_front = {
    .name = "servicebus",
    .rows = sb_setting_rows,
    .settings_new = sb_settings_new,
    .set = sb_settings_set,
    .source_is_read = sb_settings_source_is_read,
    .check = sb_settings_check,
    .settings_free = sb_settings_free,
    .start = start,
    .reload = reload,
    .reauthorize = reauthorize,
    .work = work,
    .turn = turn,
    .is_busy = is_busy,
    .drain = drain,
    .inflight = inflight,
    .gauges = gauges,
    .free = release,
};
