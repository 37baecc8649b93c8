#include "app/cluster.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"
#include "replica/kafka_topic.h"
#include "replica/replica.h"
#include "service/barrier.h"
#include "service/cluster.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RESIGN_MS 1000 /* for others to take over */
/* So long it leads at least, before it makes way for a node that can't reach it: where two can't reach each other,
 * they take turns of that length. */
#define LEAD_MS 10000

/* Whether Kafka would delete what is still needed: it is asked beside the loop, and may take its time. */
struct topic_check {
    struct loop_aside aside; /* first */
    struct cluster *cluster; /* NULL: it is gone */
    struct kafka_place place;
    enum kafka_topic found;
    char trouble[KAFKA_TROUBLE];
};

struct cluster {
    struct topic_check *check; /* NULL: it is over */
    bool has_wrong_topic;
    bool has_read_all; /* once, since the start */
    struct replica replica;
    struct loop *loop;
    struct loop_timer due;
    uint64_t leader_told; /* whose doors were told */
    int64_t won_ms;       /* since when it leads */
    int64_t resigned_ms;  /* when it asked another node to lead; 0 = it did not */
};

/* -- starting -------------------------------------------------------------------------------- */

static void wake(void *ctx) {
    loop_wake(ctx);
}

static void on_due(struct loop_timer *t) {
    (void)t; /* the turn that follows does it */
}

static bool may_answer(void *ctx) {
    const struct cluster *c = ctx;
    return node_may_answer(&c->replica.node);
}

static void check_topic(struct loop_aside *a) {
    struct topic_check *check = (struct topic_check *)(void *)a;
    check->found = kafka_topic_check(&check->place, check->trouble);
}

static void on_topic_checked(struct loop_aside *a) {
    struct topic_check *check = (struct topic_check *)(void *)a;
    if (check->found == KAFKA_TOPIC_UNREACHABLE)
        log_warn("cluster: %s", check->trouble);
    if (check->found == KAFKA_TOPIC_MISSING)
        log_error("cluster: there is no topic %s: `nixie cluster init` makes it",
                  check->place.topic);
    if (check->found == KAFKA_TOPIC_WRONG)
        log_error("cluster: %s", check->trouble);
    if (check->cluster != NULL) {
        check->cluster->has_wrong_topic =
            check->found == KAFKA_TOPIC_MISSING || check->found == KAFKA_TOPIC_WRONG;
        check->cluster->check = NULL;
    }
    kafka_place_release(&check->place);
    free(check);
}

static void begin_check(struct cluster *c, const struct kafka_place *place) {
    c->check = mem_alloc(sizeof *c->check);
    *c->check = (struct topic_check){.aside = {.work = check_topic, .done = on_topic_checked},
                                     .cluster = c,
                                     .place = kafka_place_copy(place)};
    loop_aside(c->loop, &c->check->aside);
}

struct cluster *cluster_new(const struct cluster_settings *settings, const char *doors,
                            const struct log_config *config, struct engine *engine,
                            struct loop *loop, uint64_t seed) {
    struct cluster *c = mem_alloc(sizeof *c);
    struct node *n = &c->replica.node;
    const struct kafka_place place = {
        .brokers = settings->brokers, .topic = settings->topic, .properties = settings->properties};
    char text[KAFKA_TROUBLE];
    c->loop = loop;
    loop_timer_init(loop, &c->due, on_due);
    n->carrier = kafka_new(&place, wake, loop, text);
    if (n->carrier.calls == NULL) {
        log_error("cluster: %s", text);
        loop_timer_close(&c->due);
        free(c);
        return NULL;
    }
    node_introduce(n, settings->node, seed);
    snprintf(n->report.doors, sizeof n->report.doors, "%s", doors);
    struct log_trouble trouble;
    if (!replica_open(&c->replica, config, engine, seed, &trouble)) {
        log_error("data directory: %s", trouble.text);
        cluster_free(c);
        return NULL;
    }
    begin_check(c, &place);
    return c;
}

void cluster_free(struct cluster *c) {
    if (c == NULL)
        return;
    if (c->check != NULL)
        c->check->cluster = NULL;
    struct carrier carrier = c->replica.node.carrier;
    loop_timer_close(&c->due);
    carrier.calls->free(carrier.self);
    replica_release(&c->replica);
    free(c);
}

struct log *cluster_log(const struct cluster *c) {
    return c->replica.log;
}

/* What the process was started with. */
static char **read_arguments(void) {
    static char text[128 * 1024], *argv[4096];
    FILE *f = fopen("/proc/self/cmdline", "re");
    size_t n = f != NULL ? fread(text, 1, sizeof text - 1, f) : 0, count = 0;
    if (f != NULL)
        fclose(f);
    for (size_t at = 0; at < n && count + 1 < sizeof argv / sizeof *argv;
         at += strlen(text + at) + 1)
        argv[count++] = text + at;
    return count > 0 ? argv : NULL;
}

/* SIGTERM waits until the new start can act on it. */
static void hold_signals(int how) {
    sigset_t held;
    sigemptyset(&held);
    sigaddset(&held, SIGTERM);
    sigaddset(&held, SIGINT);
    pthread_sigmask(how, &held, NULL);
}

void cluster_restarted(void) {
    hold_signals(SIG_UNBLOCK);
}

_Noreturn void cluster_restart(struct cluster *c) {
    hold_signals(SIG_BLOCK);
    struct log_trouble trouble;
    if (!replica_repair(&c->replica, &trouble))
        log_fatal("data directory: %s", trouble.text);
    char **argv = read_arguments();
    if (argv != NULL)
        execv("/proc/self/exe", argv);
    log_fatal("cannot begin anew: %s: start the server again", strerror(errno));
}

/* -- turns ----------------------------------------------------------------------------------- */

static enum cluster_role won(struct cluster *c, struct barrier *barrier) {
    c->won_ms = clock_awake_ms();
    c->replica.node.report.is_cut_off = false;
    const struct node *n = &c->replica.node;
    barrier->may_answer = may_answer;
    barrier->ctx = c;
    log_info("cluster: node %s leads, epoch %" PRIu64, n->report.name, n->judge.epoch);
    return CLUSTER_WON;
}

enum cluster_role cluster_turn(struct cluster *c, struct barrier *barrier) {
    struct replica *r = &c->replica;
    struct replica_next next;
    bool has_led = r->node.role == NODE_LEADS;
    enum node_event event = replica_turn(r, &next);
    if (next.is_busy)
        loop_again(c->loop);
    loop_timer_start(&c->due, next.due_ms - clock_awake_ms());
    if (c->has_wrong_topic)
        return CLUSTER_FAILED;
    if (event == NODE_WON)
        return won(c, barrier);
    if (event == NODE_FAILED) {
        log_error("cluster: %s", next.why);
        return CLUSTER_FAILED;
    }
    if (event == NODE_DEPOSED || event == NODE_RESYNC) {
        log_info("cluster: node %s %s", r->node.report.name,
                 has_led ? "leads no more" : "restarts");
        return CLUSTER_OVER;
    }
    if (r->node.role != NODE_LEADS)
        return CLUSTER_STANDS_BY;
    return CLUSTER_LEADS;
}

/* While it reads the past it knows only who has led: two nodes that take each other for the leader would pass
 * connections on in circles. */
static const struct node_peer *present_leader(struct cluster *c) {
    const struct node *n = &c->replica.node;
    c->has_read_all |= n->is_at_end;
    const struct node_peer *p = c->has_read_all ? node_leader(n) : NULL;
    return p != NULL && strcmp(p->report.name, n->report.name) != 0 ? p : NULL;
}

bool cluster_leader(struct cluster *c, const char **ret_doors) {
    const struct node_peer *p = present_leader(c);
    uint64_t sender = p != NULL ? p->sender : 0;
    if (sender == c->leader_told)
        return false;
    c->leader_told = sender;
    *ret_doors = p != NULL ? p->report.doors : NULL;
    return true;
}

/* -- looking --------------------------------------------------------------------------------- */

static_assert(CLUSTER_NODES_MAX == NODES_MAX, "all nodes can be shown");

void cluster_look(const struct cluster *c, struct cluster_view *ret) {
    const struct node *n = &c->replica.node;
    int64_t now = clock_awake_ms();
    uint64_t end = log_durable(c->replica.log);
    *ret = (struct cluster_view){
        .epoch = n->judge.epoch,
        .confirmed_ms_ago = now - (n->answers_until_ms - NODE_LEASE_MS),
    };
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        bool leads = p->sender == n->judge.leader;
        ret->nodes[ret->count++] = (struct cluster_node){
            .name = p->report.name,
            .version = p->report.version,
            .doors = p->report.doors,
            .leads = leads,
            .is_away = node_is_away(n, p),
            .is_full = p->report.is_full,
            .behind_bytes = leads || p->report.position > end ? 0 : end - p->report.position,
            .heard_ms_ago = now - p->heard_ms,
        };
    }
}

/* -- handing over ---------------------------------------------------------------------------- */

static const char *closest(const struct node *n) {
    const struct node_peer *best = NULL;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (p->sender != n->me && !node_is_away(n, p) && !p->report.is_full &&
            (best == NULL || p->report.position > best->report.position))
            best = p;
    }
    return best != NULL ? best->report.name : NULL;
}

bool cluster_has_successor(const struct cluster *c) {
    return closest(&c->replica.node) != NULL;
}

void cluster_say_cut_off(struct cluster *c, bool is_cut_off) {
    c->replica.node.report.is_cut_off = is_cut_off;
}

const char *cluster_cut_off(const struct cluster *c) {
    const struct node *n = &c->replica.node;
    if (clock_awake_ms() - c->won_ms < LEAD_MS)
        return NULL;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (p->sender != n->me && p->report.is_cut_off && !p->report.is_full && !node_is_away(n, p))
            return p->report.name;
    }
    return NULL;
}

bool cluster_resign(struct cluster *c, const char *successor) {
    struct node *n = &c->replica.node;
    int64_t now = clock_awake_ms();
    if (n->role != NODE_LEADS)
        return true;
    if (c->resigned_ms > 0)
        return now - c->resigned_ms > RESIGN_MS;
    if (successor[0] == '\0')
        successor = closest(n);
    if (successor == NULL)
        return true; /* there is nobody else */
    log_info("cluster: node %s hands over to %s", n->report.name, successor);
    node_resign(n, successor);
    c->resigned_ms = now;
    return false;
}
