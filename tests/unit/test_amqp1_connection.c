/* A client and a server of the AMQP 1.0 state machine, joined in memory. */
#include "check.h"

#include "amqp1/connection.h"

struct end {
    struct amqp1_connection connection;
    struct amqp1_link *link;
    unsigned messages, outcomes, confirmations, detaches;
    uint32_t last_id;
    size_t last_bytes;
    bool holds_attach, is_not_found;
};

static struct end client, server;
static struct amqp1_session *session;
static const struct amqp1_state accepted = {.outcome = AMQP1_ACCEPTED};

static struct end *end_of(const struct amqp1_link *l) {
    return l->session->connection->user;
}

static bool on_authenticate(struct amqp1_connection *c, struct span mechanism,
                            struct span response) {
    (void)c;
    return span_equal_str(mechanism, "PLAIN") && span_equal_str(response, "secret");
}

static void on_opened(struct amqp1_connection *c, const struct amqp1_open *peer) {
    (void)peer;
    if (c->user == &client)
        session = amqp1_begin(c);
}

static void on_attached(struct amqp1_link *l, const struct amqp1_attach *peer) {
    (void)peer;
    end_of(l)->link = l;
    if (end_of(l) == &server && !server.holds_attach)
        amqp1_accept(l, 200000, span_of(NULL, 0), span_of(NULL, 0));
}

static void on_flow(struct amqp1_link *l) {
    if (l->role == AMQP1_SENDER)
        amqp1_drained(l);
}

static void on_message(struct amqp1_link *l, const struct amqp1_delivery *d) {
    end_of(l)->messages++;
    end_of(l)->last_id = d->id;
    end_of(l)->last_bytes = d->message.n;
}

static void on_outcome(struct amqp1_link *l, const struct amqp1_outcome *o) {
    CHECK(span_equal_str(o->tag, "tag"));
    end_of(l)->outcomes++;
    if (!o->is_settled)
        amqp1_settle(l, o->id, o->state);
}

static void on_confirmed(struct amqp1_session *s, const struct amqp1_disposition *d) {
    ((struct end *)s->connection->user)->confirmations += d->last - d->first + 1;
}

static void on_detached(struct amqp1_link *l, const struct amqp1_error *error) {
    end_of(l)->detaches++;
    end_of(l)->is_not_found = span_equal_str(error->condition, "amqp:not-found");
}

static bool pass(struct end *from, struct end *to) {
    struct buf *out = amqp1_output(&from->connection);
    struct span in = buf_span(out);
    while (amqp1_receive(&to->connection, &in))
        continue;
    bool has_passed = out->n > 0;
    buf_clear(out);
    return has_passed;
}

static void exchange(void) {
    while (pass(&client, &server) || pass(&server, &client))
        continue;
}

static void connect_with(const char *password) {
    static const char *const mechanisms[] = {"PLAIN", NULL};
    static const struct amqp1_hooks hooks = {on_authenticate, on_opened,  on_attached,
                                             on_flow,         on_message, on_outcome,
                                             on_confirmed,    on_detached};
    struct amqp1_config config = {
        .hooks = &hooks, .idle_timeout_ms = 4000, .mechanisms = mechanisms};
    client = server = (struct end){0};
    amqp1_connection_init(&server.connection, &config, &server);
    config.is_client = true;
    config.login =
        (struct amqp1_sasl_init){.mechanism = span_str("PLAIN"), .response = span_str(password)};
    amqp1_connection_init(&client.connection, &config, &client);
    exchange();
}

static void attach(enum amqp1_role role) {
    const struct amqp1_attach a = {.name = span_str("link"),
                                   .role = role,
                                   .source = {.kind = AMQP1_SOURCE, .address = span_str("q")},
                                   .target = {.kind = AMQP1_TARGET, .address = span_str("q")}};
    client.link = amqp1_attach(session, &a, NULL);
    exchange();
}

static void disconnect(void) {
    amqp1_connection_release(&client.connection);
    amqp1_connection_release(&server.connection);
}

static void send_bytes(struct amqp1_link *l, size_t n) {
    static const uint8_t zeros[300000];
    amqp1_send(l, &(struct amqp1_delivery){.tag = span_str("tag"), .message = span_of(zeros, n)});
}

static void a_wrong_password_closes_both_ends(void) {
    connect_with("wrong");
    CHECK(client.connection.phase == AMQP1_CLOSED && server.connection.phase == AMQP1_CLOSED);
    CHECK(strcmp(client.connection.condition, "amqp:unauthorized-access") == 0);
    disconnect();
}

static void a_client_sends_within_its_credit_and_the_size_limit(void) {
    connect_with("secret");
    attach(AMQP1_SENDER);
    CHECK(amqp1_room(client.link) == 0 && client.link->peer_message_bytes_max == 200000);
    amqp1_grant(server.link, 2, false);
    exchange();
    send_bytes(client.link, 200000);
    CHECK_EQ(amqp1_room(client.link), 1);
    exchange();
    CHECK(server.messages == 1 && server.last_bytes == 200000);
    amqp1_settle(server.link, server.last_id, &accepted);
    send_bytes(client.link, 200001);
    exchange();
    CHECK(client.outcomes == 1 && client.detaches == 1 && server.detaches == 1);
    CHECK(server.messages == 1 && server.connection.partial_bytes == 0);
    disconnect();
}

static void a_client_receives_and_drains_across_the_id_wraparound(void) {
    connect_with("secret");
    attach(AMQP1_RECEIVER);
    server.link->session->next_delivery_id = UINT32_MAX - 1;
    amqp1_grant(client.link, 10, false);
    exchange();
    for (int i = 0; i < 4; i++)
        send_bytes(server.link, 1);
    exchange();
    CHECK(client.messages == 4 && client.last_id == 1);
    for (uint32_t id = UINT32_MAX; id != 2; id++)
        amqp1_report(client.link, id, &accepted);
    amqp1_report(client.link, 0, &accepted);
    amqp1_grant(client.link, 6, true);
    exchange();
    CHECK(server.outcomes == 3 && client.confirmations == 3 && server.link->unsettled == 1);
    CHECK(client.link->credit == 0 && !client.link->is_draining && amqp1_room(server.link) == 0);
    disconnect();
    CHECK(client.detaches == 1 && server.detaches == 1);
}

static void a_held_attach_is_refused_or_withdrawn(void) {
    connect_with("secret");
    server.holds_attach = true;
    attach(AMQP1_RECEIVER);
    amqp1_grant(client.link, 1, false);
    exchange();
    CHECK(amqp1_room(server.link) == 0 &&
          span_equal_str(amqp1_request(server.link).source.address, "q"));
    amqp1_detach(server.link, &(struct amqp1_error){.condition = span_str("amqp:not-found")});
    exchange();
    CHECK(client.is_not_found && server.detaches == 0);
    attach(AMQP1_RECEIVER);
    amqp1_detach(client.link, NULL);
    exchange();
    CHECK(server.detaches == 1 && client.connection.link_count + server.connection.link_count == 0);
    disconnect();
}

static void heartbeats_keep_a_connection_and_silence_ends_it(void) {
    connect_with("secret");
    int64_t now = 0;
    while (now < 20000) {
        amqp1_tick(&server.connection, now, false);
        now += amqp1_tick(&client.connection, now, false);
        exchange();
    }
    amqp1_tick(&server.connection, now, false);
    amqp1_tick(&server.connection, now + 4000, true);
    CHECK_EQ(server.connection.phase, AMQP1_OPENED);
    amqp1_tick(&server.connection, now + 8000, false);
    exchange();
    CHECK(client.connection.is_closed_by_peer);
    disconnect();
}

int main(void) {
    RUN(a_wrong_password_closes_both_ends);
    RUN(a_client_sends_within_its_credit_and_the_size_limit);
    RUN(a_client_receives_and_drains_across_the_id_wraparound);
    RUN(a_held_attach_is_refused_or_withdrawn);
    RUN(heartbeats_keep_a_connection_and_silence_ends_it);
    return check_done();
}
