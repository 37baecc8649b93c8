#include "doctor/live/cluster.h"

#include "doctor/live/scrub.h"
#include "net/forwarded.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define HUNG_DISK_FIX                                                                              \
    "check the device, its mount and the kernel log; see NixieDiskHung in docs/runbook.md"

struct sink {
    doctor_found *found;
    void *ctx;
};

static void __attribute__((format(printf, 5, 6)))
add(const struct sink *s, const char *code, enum severity severity, const char *fix,
    const char *format, ...) {
    char fact[1024];
    va_list ap;
    va_start(ap, format);
    vsnprintf(fact, sizeof fact, format, ap);
    va_end(ap);
    s->found(s->ctx,
             &(struct finding){
                 .code = code, .severity = severity, .fact = span_str(fact), .fix = span_str(fix)});
}

static void check_self(const struct sink *s, const struct cluster_view *v) {
    if (v->is_disconnected)
        add(s, "D50", SEVERITY_CRITICAL,
            "check that the brokers are reachable and that the topic has enough in-sync replicas",
            "Kafka has confirmed no record of node %s for %" PRId64 " s; queues were not examined",
            v->name, v->confirmed_ms_ago / 1000);
    else if (!v->leads && v->not_ready != NULL)
        add(s, "D51", SEVERITY_CRITICAL, "see the node's log, and nixie cluster on the other nodes",
            "node %s %s", v->name, v->not_ready);
    for (const struct cluster_error *e = v->errors; e < v->errors + v->error_count; e++) {
        if (e->is_current)
            add(s, "D52", e->is_critical ? SEVERITY_CRITICAL : SEVERITY_WARN, e->advice,
                "Kafka error on node %s: %s", v->name, e->text);
    }
    if (v->foreign_records > 0)
        add(s, "D53", SEVERITY_WARN, "allow only the nodes of this cluster to write to the topic",
            "node %s has skipped foreign records in the topic: %" PRIu64, v->name,
            v->foreign_records);
}

/* Returns the line "NAME ADDRESS:PORT" for a listener, or an empty span. */
static struct span find_listener(const struct cluster_node *n, struct span name) {
    for (const char *line = n->doors; *line != '\0';) {
        size_t length = strcspn(line, "\n");
        if (length > name.n && line[name.n] == ' ' && memcmp(line, name.p, name.n) == 0)
            return span_of(line, length);
        line += length + (line[length] == '\n');
    }
    return span_of(NULL, 0);
}

/* Checks that `from` could relay each of its listeners if `to` were the leader. */
static void check_listeners(const struct sink *s, const struct cluster_node *from,
                            const struct cluster_node *to) {
    static const char fix[] =
        "enable the same listeners on every node, on addresses that the other nodes can reach";
    for (const char *line = from->doors; *line != '\0';) {
        size_t length = strcspn(line, "\n"), name = strcspn(line, " \n");
        struct span other = find_listener(to, span_of(line, name));
        if (other.n == 0)
            add(s, "D55", SEVERITY_WARN, fix,
                "listeners differ: node %s has %.*s, node %s does not", from->name, (int)name, line,
                to->name);
        else if (span_equal(other, span_of(line, length)) ||
                 (name < length && !address_is_loopback(line + name + 1) &&
                  address_is_loopback((const char *)other.p + name + 1)))
            add(s, "D55", SEVERITY_WARN, fix,
                "node %s advertises %.*s, where clients of node %s cannot reach it", to->name,
                (int)other.n, (const char *)other.p, from->name);
        line += length + (line[length] == '\n');
    }
}

static void check_settings(const struct sink *s, const struct cluster_node *leader,
                           const struct cluster_node *n) {
    if (n->different_settings[0] == '\0')
        return;
    char fix[128 + CLUSTER_NODE_NAME_BYTES];
    snprintf(
        fix, sizeof fix,
        "give all nodes the same values and reload or restart them: only the leader's values apply, which are those of node %s",
        leader->name);
    add(s, "D54", SEVERITY_WARN, fix, "settings of node %s differ from the leader's: %s", n->name,
        n->different_settings);
}

static void check_peer(const struct sink *s, const struct cluster_node *self,
                       const struct cluster_node *n) {
    if (n->is_hung)
        add(s, "D116", SEVERITY_CRITICAL, HUNG_DISK_FIX, "node %s has a hung disk", n->name);
    else if (n->is_incomplete && !n->is_full)
        add(s, "D51", SEVERITY_WARN, "wait until it has caught up; otherwise see its log",
            "node %s has an incomplete log and cannot take over", n->name);
    if (n->has_damage)
        node_damage_finding(n->name, true, s->found, s->ctx);
    if (n->error[0] != '\0')
        add(s, "D52", SEVERITY_WARN, "see the log of that node", "Kafka error on node %s: %s",
            n->name, n->error);
    check_settings(s, self, n);
    check_listeners(s, n, self);
    check_listeners(s, self, n);
}

void cluster_findings(const struct cluster_view *v, doctor_found *found, void *ctx) {
    const struct sink s = {found, ctx};
    if (v->is_hung) { /* it may have stopped reading the topic, so its view can be stale */
        add(&s, "D116", SEVERITY_CRITICAL, HUNG_DISK_FIX, "node %s has a hung disk", v->name);
        return;
    }
    check_self(&s, v);
    if (v->is_disconnected)
        return; /* reports travel through Kafka, so all other nodes would appear to be down */
    struct doctor_node nodes[CLUSTER_NODES_MAX] = {0};
    const struct cluster_node *self = NULL;
    for (unsigned i = 0; i < v->count; i++) {
        const struct cluster_node *n = &v->nodes[i];
        self = strcmp(n->name, v->name) == 0 ? n : self;
        nodes[i] = (struct doctor_node){.name = n->name,
                                        .version = n->version,
                                        .leads = n->leads,
                                        .is_away = n->is_away,
                                        .is_full = n->is_full,
                                        .heard_ms_ago = n->heard_ms_ago};
    }
    doctor_check_cluster(nodes, v->count, found, ctx);
    for (const struct cluster_node *n = v->nodes; self != NULL && n < v->nodes + v->count; n++) {
        if (n->has_aside_log)
            add(&s, "D56", SEVERITY_CRITICAL,
                "recover them as described in docs/operations/cluster-recovery.md, then remove the directory aside-ID",
                "node %s moved its log aside; it may hold acknowledged messages that the cluster lacks",
                n->name);
        if (n != self && !n->is_away)
            check_peer(&s, self, n);
    }
}

void hung_disk_finding(doctor_found *found, void *ctx) {
    add(&(struct sink){found, ctx}, "D116", SEVERITY_CRITICAL, HUNG_DISK_FIX,
        "the disk is hung: nothing is acknowledged, and queues were not examined");
}
