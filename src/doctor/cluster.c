/* The doctor's checks of a cluster's nodes. */
#include "doctor/check.h"
#include "doctor/durations.h"

#include <string.h>

#define CLUSTER_NODES_LEAST 3

static void check_node(struct check *c, const struct doctor_node *n, const char *leader_version) {
    if (n->is_away) {
        buf_printf(&c->fact, "node %s is unreachable: not seen for ", n->name);
        doctor_put_span(&c->fact, n->heard_ms_ago);
        buf_printf(
            &c->fix,
            "check the log of node %s and restart it; if it is gone for good, run nixie cluster remove %s",
            n->name, n->name);
        c->subject = span_str(n->name);
        tell(c, "D25", SEVERITY_WARN);
        return;
    }
    if (n->is_full && !n->leads) { /* else D12 says it */
        buf_printf(&c->fact, "the disk of node %s is full: it cannot take over", n->name);
        buf_printf(&c->fix, "free disk space on node %s", n->name);
        tell(c, "D26", SEVERITY_WARN);
    }
    if (leader_version != NULL && strverscmp(n->version, leader_version) < 0) {
        buf_printf(
            &c->fact,
            "standby %s runs version %s and the leader runs %s: the standby may not support all of the leader's records",
            n->name, n->version, leader_version);
        buf_printf(&c->fix, "upgrade node %s", n->name);
        tell(c, "D27", SEVERITY_WARN);
    }
}

void doctor_check_cluster(const struct doctor_node *nodes, size_t count, doctor_found *found,
                          void *ctx) {
    struct check c;
    const char *leader_version = NULL;
    check_init(&c, NULL, found, ctx);
    for (size_t i = 0; i < count; i++)
        leader_version = nodes[i].leads ? nodes[i].version : leader_version;
    for (size_t i = 0; i < count; i++)
        check_node(&c, &nodes[i], leader_version);
    if (count < CLUSTER_NODES_LEAST) {
        buf_printf(&c.fact, "the cluster has %zu of %d nodes: while one is upgraded, %s", count,
                   CLUSTER_NODES_LEAST,
                   count < 2 ? "the service is unavailable" : "failover is not possible");
        buf_add_str(
            &c.fix,
            "add a node on another machine with nixie init --cluster; see docs/operations/high-availability.md");
        tell(&c, "D28", SEVERITY_WARN);
    }
    check_release(&c);
}
