/* Requests to $management, against a real engine. A client and a server connection are joined in memory. The input is a list
 * of requests that end with "--": a byte that selects the entity and advances the clock, then an AMQP message.
 *
 * Every request is rejected or gets one well-formed reply, and the engine stays consistent. */
#include "base/logging.h"
#include "engine/admin/verify/verify.h"
#include "engine/topology.h"
#include "engine/upkeep.h"
#include "http/server.h"
#include "net/conn_internal.h"
#include "net/loop_internal.h"
#include "protocols/servicebus/entities.h"
#include "protocols/servicebus/link.h"
#include "protocols/servicebus/servicebus.h"
#include "protocols/servicebus/session.h"
#include "protocols/servicebus/settings.h"
#include "service/failures.h"
#include "sim/crash_io.h"
#include "wire/amqp1/writer.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { NODES = 5, REQUESTS_MAX = 16, PAYLOAD_BYTES_MAX = 8192 };

static const char *const nodes[NODES] = {"queue/$management", "queue/$DeadLetterQueue/$management",
                                         "sessions/$management", "topic/$management",
                                         "topic/Subscriptions/all/$management"};

static struct service service;
static struct sb_connection server;
static struct amqp1_connection client;
static struct amqp1_session *session;
static unsigned answers;

/* -- the client ------------------------------------------------------------------------------ */

static void on_opened(struct amqp1_connection *c, const struct amqp1_open *peer) {
    (void)c;
    (void)peer;
}

static void on_attached(struct amqp1_link *l, const struct amqp1_attach *peer) {
    assert(peer->source.kind != 0 && peer->target.kind != 0);
    if (l->role == AMQP1_RECEIVER)
        amqp1_grant(l, REQUESTS_MAX, false);
}

static void on_flow(struct amqp1_link *l) {
    (void)l;
}

static void on_message(struct amqp1_link *l, const struct amqp1_delivery *d) {
    (void)l;
    struct amqp1_message m;
    bool is_valid = amqp1_message_read(d->message, &m);
    assert(is_valid);
    answers += d->is_settled; /* only replies are */
}

static void on_outcome(struct amqp1_link *l, const struct amqp1_outcome *o) {
    (void)l;
    answers += o->state->outcome == AMQP1_REJECTED;
}

static void on_detached(struct amqp1_link *l, const struct amqp1_error *error) {
    (void)l;
    (void)error;
}

static bool transfer(struct amqp1_connection *from, struct amqp1_connection *to) {
    struct buf *out = amqp1_output(from);
    struct span in = buf_span(out);
    bool has_output = in.n > 0;
    while (amqp1_receive(to, &in))
        ;
    assert(in.n == 0 && to->phase != AMQP1_CLOSED);
    buf_clear(out);
    return has_output;
}

static void exchange(void) {
    do {
        (void)transfer(&client, &server.amqp);
        servicebus_front.work(server.sb);
        consumers_work(service.consumers);
        consumers_serve(service.consumers);
    } while (transfer(&server.amqp, &client));
}

static struct amqp1_link *attach(enum amqp1_role role, const char *address, struct span filter) {
    const struct amqp1_attach request = {
        .name = span_str(address),
        .role = role,
        .source = {.kind = AMQP1_SOURCE, .address = span_str(address), .filter = filter},
        .target = {.kind = AMQP1_TARGET, .address = span_str(address)}};
    struct amqp1_link *l = amqp1_attach(session, &request, NULL);
    exchange();
    return l;
}

static void send_message(struct amqp1_link *l, struct span message) {
    (void)amqp1_send(l, &(struct amqp1_delivery){.tag = span_str("t"), .message = message});
    exchange();
}

/* Gives the requests something to act on: locked messages, and the locked session "s". */
static void lock_messages(void) {
    struct buf text = {.max = SIZE_MAX};
    amqp1_put_descriptor(&text, AMQP1_DATA);
    amqp1_put_binary(&text, span_str("payload"));
    struct amqp1_link *sender = attach(AMQP1_SENDER, "queue", (struct span){0});
    for (int i = 0; i < 3; i++)
        send_message(sender, buf_span(&text));
    (void)attach(AMQP1_RECEIVER, "queue", (struct span){0});

    buf_clear(&text);
    size_t mark = amqp1_begin_map(&text);
    amqp1_put_symbol(&text, span_str(SB_SESSION_FILTER));
    amqp1_put_string(&text, span_str("s"));
    amqp1_end(&text, mark);
    (void)attach(AMQP1_RECEIVER, "sessions", buf_span(&text));
    buf_release(&text);
}

/* -- the server ------------------------------------------------------------------------------ */

static bool on_authenticate(struct amqp1_connection *c, struct span mechanism,
                            struct span response) {
    (void)c;
    (void)mechanism;
    (void)response;
    return true;
}

static void serve(struct service *s) {
    consumers_serve(s->consumers);
}

static void start_service(struct crash_io *disk) {
    static struct loop loop; /* never runs */
    static struct identities identities;
    static struct http_server http;
    http = (struct http_server){0};
    const struct log_config config = {
        .io = &crash_io_table, .io_ctx = disk, .segment_bytes = 4 * LOG_SEGMENT_BYTES_MIN};
    log_level_set(LOG_LEVEL_ERROR);
    service = (struct service){.loop = &loop,
                               .http = &http,
                               .now = 1000000,
                               .test_clock = true,
                               .serve = serve,
                               .identities = &identities,
                               .failures = failures_new()};
    service.limits.payload_bytes_most = PAYLOAD_BYTES_MAX;
    service.engine = engine_new(1);
    workers_init(&service.workers, service.engine);
    service.consumers = consumers_new(&service);
    barrier_init(&service.barrier);
    struct log_reader reader = engine_reader(service.engine);
    enum err e = log_open(&config, &reader, &service.log, &(struct log_findings){0},
                          &(struct log_trouble){0});
    assert(e == OK);
    engine_attach(service.engine, service.log);
    while (engine_begin(service.engine, service.now))
        ;
}

static void create_entities(void) {
    struct sb_error error;
    const struct sb_change change = {.engine = service.engine, .now = service.now, .error = &error};
    struct servicebus_settings plain = servicebus_settings_default(), with_sessions = plain;
    with_sessions.requires_session = true;
    const struct sb_subscription all = {span_str("topic"), span_str("all")};
    bool ok = sb_queue_put(&change, span_str("queue"), &plain, false) &&
              sb_queue_put(&change, span_str("sessions"), &with_sessions, false) &&
              sb_topic_put(&change, all.topic, &plain, false) &&
              sb_subscription_put(&change, all, &plain, NULL, false);
    assert(ok);
}

static void connect_client(void) {
    static const char *const mechanisms[] = {"ANONYMOUS", NULL};
    static const struct amqp1_hooks server_hooks = {.authenticate = on_authenticate,
                                                    .opened = on_opened,
                                                    .attached = sb_link_on_attached,
                                                    .flow = sb_link_on_flow,
                                                    .message = sb_link_on_message,
                                                    .outcome = sb_link_on_outcome,
                                                    .detached = sb_link_on_detached};
    static const struct amqp1_hooks client_hooks = {.opened = on_opened,
                                                    .attached = on_attached,
                                                    .flow = on_flow,
                                                    .message = on_message,
                                                    .outcome = on_outcome,
                                                    .detached = on_detached};
    static struct reply_budget unlimited = {.bytes_max = SIZE_MAX};
    static struct conn idle_socket = {.account.budget = &unlimited};
    static const struct sb_settings without_keys;
    server = (struct sb_connection){.sb = servicebus_front.start(&service, &without_keys),
                                    .conn = &idle_socket,
                                    .access.is_local = true};
    amqp1_connection_init(&server.amqp,
                          &(struct amqp1_config){.hooks = &server_hooks,
                                                 .container_id = span_str("server"),
                                                 .mechanisms = mechanisms},
                          &server);
    amqp1_connection_init(&client,
                          &(struct amqp1_config){.hooks = &client_hooks,
                                                 .is_client = true,
                                                 .container_id = span_str("client"),
                                                 .login.mechanism = span_str(mechanisms[0])},
                          NULL);
    exchange();
    session = amqp1_begin(&client);
}

static void stop_service(void) {
    amqp1_connection_release(&client);
    amqp1_connection_release(&server.amqp);
    char error[256];
    if (!engine_verify(service.engine, error, sizeof error)) {
        log_error("%s", error);
        assert(false);
    }
    servicebus_front.free(server.sb);
    consumers_free(service.consumers);
    workers_release(&service.workers);
    failures_free(service.failures, 0);
    engine_free(service.engine);
    log_free(service.log);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct crash_io *disk = crash_io_new(1);
    struct amqp1_link *requests[NODES] = {0};
    start_service(disk);
    create_entities();
    connect_client();
    lock_messages();
    answers = 0;
    for (unsigned sent = 1; sent <= REQUESTS_MAX && size > 0; sent++) {
        const uint8_t *end = memmem(data + 1, size - 1, "--", 2);
        if (end == NULL || end - data > PAYLOAD_BYTES_MAX)
            break;
        unsigned node = data[0] % NODES;
        if (requests[node] == NULL) {
            (void)attach(AMQP1_RECEIVER, nodes[node], (struct span){0});
            requests[node] = attach(AMQP1_SENDER, nodes[node], (struct span){0});
        }
        service.now += data[0] / NODES * 2000;
        (void)engine_tick(service.engine, service.now);
        send_message(requests[node], span_of(data + 1, (size_t)(end - data) - 1));
        assert(answers == sent);
        size -= (size_t)(end + 2 - data);
        data = end + 2;
    }
    stop_service();
    crash_io_free(disk);
    return 0;
}
