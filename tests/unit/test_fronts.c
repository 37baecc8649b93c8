/* The smallest front end there can be, with nothing that may be left out: PING on a line, answered with PONG. And
 * what the server does with it. */
#include "app/fronts.h"

#include "base/limits.h"
#include "base/mem.h"
#include "net/conn.h"
#include "net_client.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* -- the front end --------------------------------------------------------------------------- */

static const struct setting rows[] = {
    {.name = "ping",
     .value = "ADDR:PORT",
     .otherwise = "127.0.0.1:8073",
     .help = "where to listen"},
    {0},
};

struct settings_of_ping {
    char *host, *port;
};

static void *settings_new(struct identities *who) {
    (void)who;
    struct settings_of_ping *t = mem_alloc(sizeof *t);
    t->host = mem_strdup("127.0.0.1");
    t->port = mem_strdup("8073");
    return t;
}

static bool set(void *settings, int id, const char *text, struct trouble *trouble) {
    (void)id;
    struct settings_of_ping *t = settings;
    return value_address(text, &t->host, &t->port, trouble);
}

static unsigned doors(const void *settings, struct door doors[FRONT_DOORS]) {
    const struct settings_of_ping *t = settings;
    doors[0] = (struct door){.name = "ping", .host = t->host, .port = t->port};
    return 1;
}

static void settings_free(void *settings) {
    struct settings_of_ping *t = settings;
    free(t->host);
    free(t->port);
    free(t);
}

static void *start(struct service *s, const void *settings) {
    (void)settings;
    return s;
}

static bool opened(struct conn *c, void *self) {
    conn_set_user(c, self);
    conn_set_in_max(c, 100);
    return true;
}

static void readable(struct conn *c) {
    struct span in = conn_in(c);
    for (const uint8_t *end; (end = memchr(in.p, '\n', in.n)) != NULL; in = conn_in(c)) {
        size_t n = (size_t)(end - in.p) + 1;
        if (!span_equal_str(span_of(in.p, n), "PING\n")) {
            conn_close_after_flush(c, CLOSE_PROTOCOL);
            return;
        }
        buf_add_str(conn_out(c), "PONG\n");
        conn_consume(c, n);
    }
    conn_flush(c);
}

static void ended(struct conn *c) {
    conn_close_after_flush(c, CLOSE_PEER);
}

static void closed(struct conn *c, enum close_reason reason) {
    (void)c, (void)reason;
}

static const struct protocol protocol = {
    .name = "ping", .opened = opened, .readable = readable, .ended = ended, .closed = closed};

static const struct front ping = {.name = "ping",
                                  .rows = rows,
                                  .settings_new = settings_new,
                                  .set = set,
                                  .doors = doors,
                                  .settings_free = settings_free,
                                  .start = start,
                                  .protocol = &protocol};

/* -- the server, and a client ---------------------------------------------------------------- */

static struct service service;
static struct fronts fronts;
static int port;

static void set_up(struct fronts *f, const char *where) {
    struct trouble trouble;
    const struct common_settings common = {0};
    *f =
        (struct fronts){.count = 1, .all = {{.front = &ping, .settings = ping.settings_new(NULL)}}};
    CHECK(ping.set(f->all[0].settings, 0, where, &trouble));
    CHECK(fronts_check(f, &common, &trouble));
}

static int port_of(const struct fronts *f) {
    return (int)strtol(strrchr(listener_address(f->all[0].listeners[0]), ':') + 1, NULL, 10);
}

static void begin(void) {
    service = (struct service){.loop = loop_new(),
                               .limits = {.body_bytes_max = 1000, .connections_max = 10}};
    set_up(&fronts, "127.0.0.1:0");
    CHECK(fronts_start(&fronts, &service, NULL));
    port = port_of(&fronts);
}

static void end(void) {
    fronts_free(&fronts);
    loop_free(service.loop);
}

struct talk {
    const char *says;
    bool waits; /* for the server to stop */
    atomic_bool is_over;
    char heard[100];
};

static void *run_client(void *ctx) {
    struct talk *talk = ctx;
    size_t got = 0;
    int fd = dial_port(port, 0);
    CHECK_EQ(send(fd, talk->says, strlen(talk->says), MSG_NOSIGNAL), (ssize_t)strlen(talk->says));
    for (ssize_t n; (n = recv(fd, talk->heard + got, sizeof talk->heard - 1 - got, 0)) > 0;) {
        got += (size_t)n;
        if (talk->waits)
            loop_wake(service.loop);
    }
    close(fd);
    talk->is_over = true;
    loop_wake(service.loop);
    return NULL;
}

static void on_wake(void *ctx) {
    const struct talk *talk = ctx;
    if (talk->is_over)
        loop_stop(service.loop);
    else
        fronts_drain(&fronts);
}

static void hears(const char *says, bool waits, const char *expected) {
    struct talk talk = {.says = says, .waits = waits};
    pthread_t client;
    begin();
    loop_on_wake(service.loop, on_wake, &talk);
    pthread_create(&client, NULL, run_client, &talk);
    loop_run(service.loop);
    pthread_join(client, NULL);
    CHECK(strcmp(talk.heard, expected) == 0);
    CHECK_EQ(fronts_inflight(&fronts), 0);
    end();
}

static void it_answers(void) {
    hears("PING\nPING\nrubbish\n", false, "PONG\nPONG\n");
}

static void its_connections_end_when_the_server_stops(void) {
    hears("PING\n", true, "PONG\n");
}

static void it_goes_on_when_settings_are_read_again(void) {
    begin();
    struct fronts next = {.count = 1,
                          .all = {{.front = &ping, .settings = ping.settings_new(NULL)}}};
    fronts_reload(&fronts, &next, NULL);
    fronts_free(&next);
    fronts_work(&fronts);
    CHECK(fronts_turn(&fronts, 0) == TIME_NEVER);
    CHECK(!fronts_are_busy(&fronts));
    end();
}

/* -- standing by ----------------------------------------------------------------------------- */

static struct fronts standby;

static void lead_to_fronts(void) {
    struct buf addresses;
    buf_init(&addresses, 1000);
    buf_add_str(&addresses, "pin 192.0.2.1:1\npinging 192.0.2.1:1\n"); /* not its name */
    fronts_addresses(&fronts, "unused", &addresses);
    buf_add_byte(&addresses, 0);
    fronts_lead_to(&standby, (const char *)addresses.p, "");
    buf_release(&addresses);
}

static atomic_int step;

/* The leader goes, and the standby takes its place. */
static void on_step(void *ctx) {
    (void)ctx;
    if (step == 1) {
        CHECK_EQ(fronts_connections(&fronts), 1);
        CHECK(fronts_start(&standby, &service, NULL));
    } else {
        loop_stop(service.loop);
    }
}

static void next_step(void) {
    step++;
    loop_wake(service.loop);
}

static void says_ping(int fd) {
    char heard[6] = "";
    CHECK_EQ(send(fd, "PING\n", 5, MSG_NOSIGNAL), 5);
    CHECK_EQ(recv(fd, heard, 5, MSG_WAITALL), 5);
    CHECK(strcmp(heard, "PONG\n") == 0);
}

static void *run_client_of_standby(void *ctx) {
    const int *standby_port = ctx;
    char byte;
    int fd = dial_port(*standby_port, 0);
    says_ping(fd);
    next_step();
    CHECK_EQ(recv(fd, &byte, 1, 0), 0);
    close(fd);
    fd = dial_port(*standby_port, 0);
    says_ping(fd);
    close(fd);
    next_step();
    return NULL;
}

static void a_standby_passes_on_until_it_leads(void) {
    pthread_t client;
    begin();
    set_up(&standby, "127.0.0.1:0");
    CHECK(fronts_stand_by(&standby, &service));
    int standby_port = port_of(&standby);
    lead_to_fronts();
    step = 0;
    loop_on_wake(service.loop, on_step, NULL);
    pthread_create(&client, NULL, run_client_of_standby, &standby_port);
    loop_run(service.loop);
    pthread_join(client, NULL);
    CHECK_EQ(port_of(&standby), standby_port);
    fronts_free(&standby);
    end();
}

static void a_standby_can_stop(void) {
    begin();
    set_up(&standby, "127.0.0.1:0");
    CHECK(fronts_stand_by(&standby, &service));
    fronts_lead_to(&standby, NULL, "");
    struct fronts next;
    set_up(&next, "127.0.0.1:0");
    fronts_reload(&standby, &next, NULL);
    fronts_free(&next);
    fronts_drain(&standby);
    CHECK_EQ(fronts_inflight(&standby) + fronts_connections(&standby), 0);
    fronts_free(&standby);
    end();
}

static void says_where(const char *listens, const char *host, const char *expected) {
    struct buf out, text;
    struct fronts f;
    buf_init(&out, 1000);
    buf_init(&text, 1000);
    set_up(&f, listens);
    CHECK(fronts_stand_by(&f, &service));
    fronts_addresses(&f, host, &out);
    buf_printf(&text, "ping %s:%d\n", expected, port_of(&f));
    CHECK(span_equal(buf_span(&out), buf_span(&text)));
    buf_release(&text);
    buf_release(&out);
    fronts_free(&f);
}

static void tells_others_an_address_that_they_can_reach(void) {
    begin();
    says_where("127.0.0.1:0", "node-1", "127.0.0.1");
    says_where("0.0.0.0:0", "node-1", "node-1");
    says_where("*:0", "node-1", "node-1");
    says_where("*:0", "2001:db8::1", "[2001:db8::1]");
    end();
}

int main(void) {
    RUN(it_answers);
    RUN(its_connections_end_when_the_server_stops);
    RUN(it_goes_on_when_settings_are_read_again);
    RUN(a_standby_passes_on_until_it_leads);
    RUN(a_standby_can_stop);
    RUN(tells_others_an_address_that_they_can_reach);
    return check_done();
}
