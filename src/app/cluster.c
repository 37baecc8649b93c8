#include "app/cluster.h"

#include "api/admin/status.h"
#include "app/cluster_repair.h"
#include "app/config.h"
#include "app/shared_settings.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/damage.h"
#include "engine/queues.h"
#include "engine/upkeep.h"
#include "net/forwarded.h"
#include "net/loop.h"
#include "protocols/sqs/sqs.h"
#include "replica/kafka.h"
#include "replica/members.h"
#include "replica/replica.h"
#include "service/barrier.h"
#include "service/cluster.h"

#include <assert.h>
#include <dirent.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RESIGN_MS 1000 /* for others to take over */
/* So long it leads at least, before it makes way for a node that can't reach it: where two can't reach each other,
 * they take turns of that length. */
#define LEAD_MS 10000

#define SETTING_NAMES_BYTES 256

struct cluster {
    struct service *service;
    struct fronts *fronts;
    struct status *status;
    struct listener *status_listener; /* NULL: none */
    struct shared_settings shared;
    char different_settings[NODES_MAX][SETTING_NAMES_BYTES]; /* indexed like the node's peers */
    int64_t started_ms;
    int64_t read_ms; /* when a record was last read while catching up */
    char *directory;
    bool has_read_all; /* once, since the start */
    struct replica replica;
    struct loop_timer due;
    uint64_t leader_told;   /* whose doors were told */
    int64_t won_ms;         /* since when it leads */
    uint64_t full_position; /* the end of its log when the disk became full; 0 while it has room */
    int64_t resigned_ms;    /* when it asked another node to lead; 0 = it did not */
    enum failover_reason resign_reason;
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

void cluster_configure(struct cluster *c, const struct config *config, struct tls_context *tls) {
    const struct given *names =
        settings_next(config->settings, settings_find(config->settings, "http-names"), NULL);
    bool allows_any_name = config->token != NULL || config->insecure;
    status_set_names(c->status, names != NULL ? names->text : allows_any_name ? NULL : "");
    const struct listener_config fallback = status_without_leader(c->status, tls);
    fronts_set_fallback(c->fronts, &fallback);
    if (c->status_listener != NULL)
        listener_set_tls(c->status_listener, tls);
    shared_settings_load(&c->shared, config, tls);
}

static bool open_status_port(struct cluster *c, const struct cluster_settings *settings) {
    if (settings->status_host == NULL)
        return true;
    char error[256];
    struct listener_config config = status_endpoints(c->status, NULL);
    config.host = settings->status_host;
    config.port = settings->status_port;
    c->status_listener = listener_new(c->service->loop, &config, error, sizeof error);
    if (c->status_listener == NULL)
        log_error("--status-http: %s", error);
    else
        log_info("cluster: status port at %s", listener_address(c->status_listener));
    return c->status_listener != NULL;
}

/* Puts this node's addresses and keys into its report. */
static void advertise(struct cluster *c, const char *host) {
    struct report *report = &c->replica.node.report;
    char host_name[256] = "";
    (void)gethostname(host_name, sizeof host_name - 1);
    struct buf addresses;
    buf_init(&addresses, SIZE_MAX);
    fronts_addresses(c->fronts, host != NULL ? host : host_name, &addresses);
    buf_add_byte(&addresses, 0);
    snprintf(report->doors, sizeof report->doors, "%s", (const char *)addresses.p);
    buf_release(&addresses);

    static_assert(sizeof report->relay_key > FORWARDED_KEY_DIGITS, "the key fits");
    crypto_random(FORWARDED_KEY_DIGITS, report->relay_key);
    key_pair_init(&c->shared.keys);
    snprintf(report->public_key, sizeof report->public_key, "%s", c->shared.keys.public_key);
    report->has_safe_defaults = true;
}

/* Tails are not counted: an ordinary failover leaves one. */
static bool has_aside_log(const char *directory) {
    DIR *dir = opendir(directory);
    if (dir == NULL)
        return false;
    bool is_found = false;
    for (const struct dirent *entry; !is_found && (entry = readdir(dir)) != NULL;)
        is_found = fnmatch("aside-????????", entry->d_name, 0) == 0;
    closedir(dir);
    return is_found;
}

struct cluster *cluster_new(const struct config *config, struct tls_context *tls,
                            struct service *service, struct fronts *fronts,
                            const struct log_config *log_config, uint64_t seed) {
    const struct cluster_settings *settings = &config->cluster;
    struct cluster *c = mem_alloc(sizeof *c);
    struct node *n = &c->replica.node;
    const struct kafka_place place = {
        .brokers = settings->brokers, .topic = settings->topic, .properties = settings->properties};
    char text[KAFKA_TROUBLE];
    c->service = service;
    c->fronts = fronts;
    loop_timer_init(service->loop, &c->due, on_due);
    n->carrier = kafka_new(&place, wake, service->loop, text);
    if (n->carrier.calls == NULL) {
        log_error("cluster: %s", text);
        loop_timer_close(&c->due);
        free(c);
        return NULL;
    }
    node_introduce(n, settings->node, seed);
    n->election_timeout_ms = settings->election_timeout_ms;
    advertise(c, settings->host);
    c->status = status_new(service, sqs_reply_unavailable);
    if (!open_status_port(c, settings)) {
        cluster_free(c);
        return NULL;
    }
    struct log_trouble trouble;
    bool is_open = replica_open(&c->replica, log_config, service->engine, seed, &trouble);
    if (!is_open && cluster_repair_directory(&place, log_config)) {
        engine_free(service->engine);
        service->engine = engine_new(seed);
        engine_expect_policy_defaults(service->engine, &config->defaults);
        is_open = replica_open(&c->replica, log_config, service->engine, seed, &trouble);
    }
    if (!is_open) {
        log_error("data directory: %s", trouble.text);
        cluster_free(c);
        return NULL;
    }
    c->directory = strdup(config->data);
    n->report.has_aside_log = has_aside_log(config->data);
    cluster_configure(c, config, tls);
    fronts_trust_relays(fronts, n->report.relay_key);
    c->started_ms = c->read_ms = clock_awake_ms();
    return c;
}

void cluster_free(struct cluster *c) {
    if (c == NULL)
        return;
    listener_free(c->status_listener);
    status_free(c->status);
    struct carrier carrier = c->replica.node.carrier;
    loop_timer_close(&c->due);
    carrier.calls->free(carrier.self);
    replica_release(&c->replica);
    free(c->directory);
    free(c);
}

struct log *cluster_log(const struct cluster *c) {
    return c->replica.log;
}

void cluster_report_hang(struct cluster *c) {
    replica_report_hang(&c->replica);
}

bool cluster_prepare_restart(struct cluster *c) {
    struct log_trouble error;
    bool ok = replica_repair(&c->replica, &error);
    if (!ok)
        log_error("data directory: %s", error.text);
    return ok;
}

/* -- turns ----------------------------------------------------------------------------------- */

/* While it reads the past it knows only who has led: two nodes that take each other for the leader would pass
 * connections on in circles. */
static const struct node_peer *present_leader(const struct cluster *c) {
    const struct node *n = &c->replica.node;
    const struct node_peer *p = c->has_read_all ? node_leader(n) : NULL;
    return p != NULL && strcmp(p->report.name, n->report.name) != 0 ? p : NULL;
}

static void relay_to_leader(struct cluster *c) {
    const struct node_peer *p = present_leader(c);
    uint64_t sender = p != NULL ? p->sender : 0;
    if (sender != c->leader_told) {
        c->leader_told = sender;
        fronts_lead_to(c->fronts, p != NULL ? p->report.doors : NULL,
                       p != NULL ? p->report.relay_key : "");
    }
    bool is_heard = p != NULL && !node_is_away(&c->replica.node, p);
    fronts_set_leader_heard(c->fronts, is_heard ? p->heard_ms : 0);
}

static enum cluster_role won(struct cluster *c) {
    struct barrier *barrier = &c->service->barrier;
    c->won_ms = clock_awake_ms();
    c->replica.node.report.is_cut_off = false;
    c->replica.node.report.requests_lead = false;
    const struct node *n = &c->replica.node;
    engine_set_repair_grace(c->service->engine, CLUSTER_REPAIR_GRACE_MS);
    barrier->may_answer = may_answer;
    barrier->ctx = c;
    log_info("cluster: node %s leads, epoch %" PRIu64, n->report.name, n->judge.epoch);
    log_info("cluster: the leader changed, reason: %s; see docs/runbook.md#nixiefailover",
             failover_reason_name(n->claim_reason));
    return CLUSTER_WON;
}

enum cluster_role cluster_turn(struct cluster *c) {
    struct replica *r = &c->replica;
    struct replica_next next;
    bool has_led = r->node.role == NODE_LEADS;
    int64_t offset = r->node.judge.next;
    r->node.report.clock_ms = clock_now_ms();
    enum node_event event = replica_turn(r, &next);
    c->has_read_all |= r->node.is_at_end;
    if (!r->node.report.is_full)
        c->full_position = 0;
    else if (c->full_position == 0)
        c->full_position = log_end(r->log);
    if (!c->has_read_all && r->node.judge.next != offset)
        c->read_ms = clock_awake_ms();
    if (next.is_busy)
        loop_again(c->service->loop);
    loop_timer_start(&c->due, next.due_ms - clock_awake_ms());
    if (event == NODE_WON)
        return won(c);
    if (event == NODE_FAILED) {
        log_error("cluster: %s", next.why);
        return CLUSTER_FAILED;
    }
    if (event == NODE_DEPOSED || event == NODE_RESYNC) {
        log_info("cluster: node %s %s", r->node.report.name,
                 has_led ? "leads no more" : "restarts");
        return CLUSTER_OVER;
    }
    if (r->node.role == NODE_LEADS)
        return CLUSTER_LEADS;
    relay_to_leader(c);
    return CLUSTER_STANDS_BY;
}

/* -- the successor --------------------------------------------------------------------------- */

/* When all disks are full, the largest one must lead: the others may have no reserve left for consumers. */
static bool can_take_over(const struct node *n, const struct node_peer *p) {
    bool has_more_room =
        !p->report.is_full ||
        (n->report.is_full && p->report.capacity >= n->report.capacity + n->judge.segment_bytes);
    return node_can_succeed(n, p) && has_more_room;
}

/* Between equal logs the later report decides: the other node may just have stopped. */
static bool is_closer(const struct node_peer *p, const struct node_peer *other) {
    return p->report.position != other->report.position
               ? p->report.position > other->report.position
               : p->heard_ms > other->heard_ms;
}

static bool has_other_settings(const struct cluster *c, const struct node_peer *p) {
    return c->different_settings[p - c->replica.node.peers][0] != '\0';
}

/* A node with other settings may refuse the clients' credentials, or have no pager. */
static bool is_better_successor(const struct cluster *c, const struct node_peer *p,
                                const struct node_peer *other) {
    return has_other_settings(c, p) != has_other_settings(c, other) ? has_other_settings(c, other)
                                                                    : is_closer(p, other);
}

/* NULL if no node can take over. */
static const struct node_peer *best_successor(const struct cluster *c) {
    const struct node *n = &c->replica.node;
    const struct node_peer *best = NULL;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (can_take_over(n, p) && (best == NULL || is_better_successor(c, p, best)))
            best = p;
    }
    return best;
}

static bool any_has_other_settings(const struct cluster *c) {
    const struct node *n = &c->replica.node;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (has_other_settings(c, p))
            return true;
    }
    return false;
}

/* Only if the settings make a difference, because an election is slower if the named node has failed too. */
static void report_successor(struct cluster *c) {
    struct node *n = &c->replica.node;
    const struct node_peer *best = best_successor(c);
    n->report.successor[0] = '\0';
    if (best != NULL && !has_other_settings(c, best) && any_has_other_settings(c))
        memcpy(n->report.successor, best->report.name, sizeof n->report.successor);
}

/* -- health ---------------------------------------------------------------------------------- */

/* Time since a record of this node last came back from Kafka. */
static int64_t unconfirmed_ms(const struct cluster *c) {
    const struct node *n = &c->replica.node;
    int64_t confirmed = c->started_ms;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX; p++)
        confirmed = p->sender == n->me ? p->heard_ms : confirmed;
    if (n->role == NODE_LEADS)
        confirmed = n->answers_until_ms - NODE_LEASE_MS;
    return clock_awake_ms() - confirmed;
}

static bool is_disconnected(const struct cluster *c) {
    if (!c->has_read_all) /* its own records come after those that it is still reading */
        return clock_awake_ms() - c->read_ms >= NODE_AWAY_MS;
    return unconfirmed_ms(c) >= (c->replica.node.role == NODE_LEADS ? NODE_LEASE_MS : NODE_AWAY_MS);
}

static const char *why_not_ready(const struct cluster *c) {
    const struct node *n = &c->replica.node;
    if (n->report.is_hung)
        return "has a hung disk";
    if (c->service->draining)
        return "is stopping or handing over";
    if (is_disconnected(c))
        return "gets no confirmation from Kafka";
    if (n->report.is_full)
        return "has a full disk";
    if (n->role == NODE_LEADS)
        return NULL;
    if (!c->has_read_all)
        return "has not caught up with the topic";
    if (!node_is_eligible(n))
        return "has an incomplete log";
    const struct node_peer *leader = present_leader(c);
    if (leader == NULL || node_is_away(n, leader))
        return "knows no leader";
    return fronts_are_cut_off(c->fronts) ? "cannot reach the leader" : NULL;
}

/* Brokers supply parts of error texts, and JSON requires valid UTF-8 even after truncation. */
static void copy_ascii(char *to, size_t bytes, const char *from) {
    size_t n = strnlen(from, bytes - 1);
    for (size_t i = 0; i < n; i++)
        to[i] = (char)(from[i] >= ' ' && from[i] <= '~' ? from[i] : '?');
    to[n] = '\0';
}

static void report_worst_error(struct node *n) {
    struct kafka_error errors[KAFKA_ERROR_KINDS];
    const struct kafka_error *worst = NULL;
    kafka_errors(n->carrier, errors);
    for (const struct kafka_error *e = errors; e < errors + KAFKA_ERROR_KINDS; e++) {
        if (e->is_current && (worst == NULL || (e->is_critical && !worst->is_critical)))
            worst = e;
    }
    copy_ascii(n->report.error, sizeof n->report.error, worst != NULL ? worst->text : "");
}

static void compare_settings(struct cluster *c) {
    const struct node *n = &c->replica.node;
    for (unsigned i = 0; i < NODES_MAX && n->peers[i].sender != 0; i++) {
        const struct node_peer *p = &n->peers[i];
        char names[SETTING_NAMES_BYTES] = "";
        if (p->sender != n->me && !node_is_away(n, p) && p->report.tags_epoch == n->judge.epoch)
            shared_settings_compare(&c->shared, &p->report, names, sizeof names);
        if (names[0] != '\0' && strcmp(names, c->different_settings[i]) != 0)
            log_warn("cluster: settings of node %s differ from the leader's: %s", p->report.name,
                     names);
        memcpy(c->different_settings[i], names, sizeof names);
    }
}

void cluster_housekeeping(struct cluster *c) {
    struct node *n = &c->replica.node;
    const struct node_peer *leader = present_leader(c);
    if (node_may_answer(n))
        kafka_check_retention(n->carrier, replica_first_needed_offset(&c->replica));
    if (n->report.has_aside_log && !n->report.is_hung)
        n->report.has_aside_log = has_aside_log(c->directory);
    n->report.has_damage = c->service->scrub.damaged > 0;
    report_worst_error(n);
    shared_settings_tags(&c->shared, leader != NULL ? &leader->report : NULL, n->report.tags);
    n->report.tags_epoch = n->judge.epoch;
    if (n->role == NODE_LEADS) {
        compare_settings(c);
        report_successor(c);
    } else if (is_disconnected(c)) {
        /* Without Kafka, this node will not learn of a new leader. */
        fronts_stop_waiting(c->fronts);
    }
}

static_assert(CLUSTER_NODES_MAX == NODES_MAX, "all nodes can be shown");
static_assert(CLUSTER_NODE_NAME_BYTES > NODE_NAME_MAX &&
                  CLUSTER_VERSION_BYTES >= REPORT_VERSION_BYTES,
              "names and versions fit");
static_assert(CLUSTER_ERROR_KINDS_MAX >= KAFKA_ERROR_KINDS, "all errors can be shown");

static void add_errors(const struct node *n, struct cluster_view *view) {
    struct kafka_error errors[KAFKA_ERROR_KINDS];
    kafka_errors(n->carrier, errors);
    for (const struct kafka_error *e = errors; e < errors + KAFKA_ERROR_KINDS; e++) {
        struct cluster_error *to = &view->errors[view->error_count++];
        *to = (struct cluster_error){.kind = e->kind,
                                     .advice = e->advice,
                                     .is_current = e->is_current,
                                     .is_critical = e->is_critical,
                                     .count = e->count};
        copy_ascii(to->text, sizeof to->text, e->text);
    }
}

/* `end` is the end of the cluster's log. */
static void describe_member(const struct cluster *c, const struct cluster_member *m, uint64_t end,
                            struct cluster_node *ret) {
    const struct node *n = &c->replica.node;
    const struct node_peer *p = m->peer;
    const bool leads = p != NULL && p->sender == n->judge.leader;
    *ret = (struct cluster_node){
        .leads = leads,
        .is_away = m->is_away,
        .behind_bytes = leads || m->position == 0 || m->position > end ? 0 : end - m->position,
        .heard_ms_ago = m->heard_ms_ago,
        .doors = "",
        .error = "",
        .different_settings = "",
    };
    snprintf(ret->name, sizeof ret->name, "%s", m->name);
    snprintf(ret->version, sizeof ret->version, "%s", m->version);
    if (p == NULL)
        return;
    ret->doors = p->report.doors;
    ret->is_full = p->report.is_full;
    ret->is_hung = p->report.is_hung;
    ret->has_clock = p->sender != n->me && p->clock_base_ms != 0;
    ret->clock_offset_ms = p->clock_base_ms + clock_awake_ms() - clock_now_ms();
    ret->is_incomplete = p->report.is_incomplete;
    ret->has_aside_log = p->report.has_aside_log;
    ret->has_damage = p->report.has_damage;
    ret->error = p->report.error;
    ret->different_settings = c->different_settings[p - n->peers];
}

void cluster_look(const struct cluster *c, struct cluster_view *ret) {
    const struct node *n = &c->replica.node;
    int64_t now = clock_awake_ms();
    uint64_t end = n->role == NODE_LEADS ? n->report.position : n->judge.whole;
    *ret = (struct cluster_view){
        .epoch = n->judge.epoch,
        .failover_reason = failover_reason_name(n->claim_reason),
        .failover_ms_ago = now - c->won_ms,
        .confirmed_ms_ago = unconfirmed_ms(c),
        .name = n->report.name,
        .leads = n->role == NODE_LEADS,
        .is_full = n->report.is_full,
        .is_hung = n->report.is_hung,
        .is_disconnected = is_disconnected(c),
        .not_ready = why_not_ready(c),
        .behind_bytes = n->report.position > end ? 0 : end - n->report.position,
        .foreign_records = n->foreign_records,
        .longest_iteration_us = loop_longest_iteration_us(c->service->loop),
        .scrub = c->service->scrub,
        .certificate = c->service->certificate,
        .connections = fronts_connections(c->fronts),
    };
    add_errors(n, ret);
    struct members members;
    members_get(&c->replica, &members);
    for (size_t i = 0; i < members.count; i++)
        describe_member(c, &members.items[i], end, &ret->nodes[ret->count++]);
}

struct replica *cluster_replica(struct cluster *c) {
    return &c->replica;
}

/* -- handing over ---------------------------------------------------------------------------- */

bool cluster_has_successor(const struct cluster *c) {
    return best_successor(c) != NULL;
}

/* A report from before the records that filled this disk does not show whether they fit on the other. */
bool cluster_has_room_elsewhere(const struct cluster *c) {
    const struct node *n = &c->replica.node;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (c->full_position != 0 && can_take_over(n, p) &&
            (p->report.is_full || p->report.position >= c->full_position))
            return true;
    }
    return false;
}

void cluster_say_cut_off(struct cluster *c, bool is_cut_off) {
    c->replica.node.report.is_cut_off = is_cut_off;
}

static const char *find_challenger(const struct cluster *c,
                                   bool (*challenges)(const struct report *r)) {
    const struct node *n = &c->replica.node;
    if (clock_awake_ms() - c->won_ms < LEAD_MS)
        return NULL;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (challenges(&p->report) && can_take_over(n, p))
            return p->report.name;
    }
    return NULL;
}

static bool reports_cut_off(const struct report *r) {
    return r->is_cut_off;
}

const char *cluster_cut_off(const struct cluster *c) {
    return find_challenger(c, reports_cut_off);
}

void cluster_request_lead(struct cluster *c, bool is_requested) {
    /* The node reads its own reports behind the leader's data, so their delay is its lag. */
    c->replica.node.report.requests_lead =
        is_requested && why_not_ready(c) == NULL && unconfirmed_ms(c) < 2 * NODE_REPORT_MS;
}

static bool reports_request(const struct report *r) {
    return r->requests_lead;
}

const char *cluster_lead_requester(const struct cluster *c) {
    return find_challenger(c, reports_request);
}

void cluster_set_resign_reason(struct cluster *c, enum failover_reason reason) {
    c->resign_reason = reason;
}

bool cluster_resign(struct cluster *c, const char *successor) {
    struct node *n = &c->replica.node;
    int64_t now = clock_awake_ms();
    if (n->role != NODE_LEADS)
        return true;
    if (c->resigned_ms > 0)
        return now - c->resigned_ms > RESIGN_MS;
    if (c->resign_reason == FAILOVER_NONE)
        c->resign_reason = successor[0] != '\0' ? FAILOVER_OPERATOR : FAILOVER_SHUTDOWN;
    const struct node_peer *best = best_successor(c);
    if (successor[0] == '\0' && best != NULL)
        successor = best->report.name;
    if (successor[0] != '\0')
        log_info("cluster: node %s hands over to %s, with %u connections open", n->report.name,
                 successor, fronts_connections(c->fronts));
    /* Without a successor, this tells the next leader that the stop was planned. */
    node_resign(n, successor, c->resign_reason);
    c->resigned_ms = now;
    return false;
}
