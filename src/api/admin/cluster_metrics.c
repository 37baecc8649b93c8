#include "api/admin/cluster_metrics.h"

#include "api/admin/scrub_metrics.h"

#include <inttypes.h>

static void put_nodes(struct buf *out, const struct cluster_view *v, const char *name,
                      const char *help, uint64_t (*value)(const struct cluster_node *n)) {
    put_head(out, name, "gauge", help);
    for (unsigned i = 0; i < v->count; i++) {
        buf_printf(out, "%s{node=\"", name);
        add_escaped(out, span_str(v->nodes[i].name));
        buf_add_str(out, "\"} ");
        buf_add_u64(out, value(&v->nodes[i]));
        buf_add_byte(out, '\n');
    }
}

static uint64_t node_leads(const struct cluster_node *n) {
    return n->leads;
}

static uint64_t node_is_up(const struct cluster_node *n) {
    return !n->is_away;
}

static uint64_t node_behind_bytes(const struct cluster_node *n) {
    return n->behind_bytes;
}

static uint64_t node_settings_differ(const struct cluster_node *n) {
    return n->different_settings[0] != '\0';
}

static uint64_t node_has_error(const struct cluster_node *n) {
    return !n->is_away && n->error[0] != '\0';
}

static uint64_t node_is_hung(const struct cluster_node *n) {
    return !n->is_away && n->is_hung;
}

static uint64_t node_has_aside_log(const struct cluster_node *n) {
    return n->has_aside_log;
}

static void put_confirmed_age(struct buf *out, const struct cluster_view *v, const char *name,
                              const char *help) {
    put_seconds(out, name, help,
                v->confirmed_ms_ago > 0 ? (uint64_t)v->confirmed_ms_ago * 1000 : 0);
}

static void put_error_totals(struct buf *out, const struct cluster_view *v, const char *name,
                             const char *help) {
    put_head(out, name, "counter", help);
    for (const struct cluster_error *e = v->errors; e < v->errors + v->error_count; e++)
        buf_printf(out, "%s{kind=\"%s\"} %" PRIu64 "\n", name, e->kind, e->count);
}

static void put_current_errors(struct buf *out, const struct cluster_view *v, const char *name,
                               const char *help) {
    put_head(out, name, "gauge", help);
    for (const struct cluster_error *e = v->errors; e < v->errors + v->error_count; e++)
        buf_printf(out, "%s{kind=\"%s\"} %d\n", name, e->kind, e->is_current);
}

void cluster_metrics_put(const struct cluster_view *v, struct buf *out) {
    put_nodes(out, v, "nixie_cluster_leader", "1 for the node that leads.", node_leads);
    put_nodes(out, v, "nixie_cluster_node_up", "0 if the node has not been seen recently.",
              node_is_up);
    put_nodes(out, v, "nixie_cluster_behind_bytes",
              "Replication lag: log bytes not yet on the node's disk.", node_behind_bytes);
    put_one(out, "nixie_cluster_members", "gauge",
            "Nodes that the cluster expects, including absent ones.", v->count);
    put_one(out, "nixie_cluster_epoch", "gauge", "Leader epoch; increases with each leader change.",
            v->epoch);
    put_head(out, "nixie_cluster_failover_age_seconds", "gauge",
             "Time since the leader took over, with the reason.");
    buf_printf(out, "nixie_cluster_failover_age_seconds{reason=\"%s\"} %" PRId64 "\n",
               v->failover_reason, v->failover_ms_ago / 1000);
    put_nodes(out, v, "nixie_cluster_settings_differ",
              "1 if shared settings of the node differ from the leader's.", node_settings_differ);
    put_nodes(out, v, "nixie_cluster_node_kafka_failing",
              "1 if the node reports an unresolved Kafka error.", node_has_error);
    put_nodes(out, v, "nixie_cluster_disk_hung", "1 if the node reports a hung disk.",
              node_is_hung);
    put_nodes(out, v, "nixie_cluster_log_moved_aside",
              "1 if the node holds a log that it moved aside.", node_has_aside_log);
    put_confirmed_age(
        out, v, "nixie_cluster_confirmed_age_seconds",
        "Age of the newest confirmation by Kafka; above 1.5, requests wait and only cluster metrics are served.");
    put_error_totals(out, v, "nixie_cluster_kafka_errors_total",
                     "Kafka errors on the leader, by kind.");
    put_current_errors(out, v, "nixie_cluster_kafka_failing",
                       "1 while an error of this kind is unresolved.");
    put_one(out, "nixie_cluster_foreign_records_total", "counter",
            "Records in the topic that were skipped because no node wrote them.",
            v->foreign_records);
}

void cluster_metrics_put_node(const struct cluster_view *v, struct buf *out) {
    put_head(out, "nixie_node_info", "gauge", "The name and version of this node.");
    buf_printf(out, "nixie_node_info{node=\"%s\",version=\"" NIXIE_VERSION "\"} 1\n", v->name);
    put_one(out, "nixie_node_leader", "gauge", "1 on the leader, 0 on a standby.", v->leads);
    put_one(out, "nixie_node_ready", "gauge", "1 if /readyz of the status port returns 200.",
            v->not_ready == NULL);
    put_one(out, "nixie_node_disk_full", "gauge", "1 if the disk has no room for new messages.",
            v->is_full);
    put_one(out, "nixie_node_disk_hung", "gauge", "1 while a write or sync is overdue.",
            v->is_hung);
    put_one(out, "nixie_node_behind_bytes", "gauge",
            "Log data read from Kafka that is not on disk yet.", v->behind_bytes);
    put_one(out, "nixie_node_connections", "gauge", "Client connections, served or relayed.",
            v->connections);
    put_seconds(out, "nixie_node_loop_longest_iteration_seconds",
                "Longest busy time of one event loop iteration in the last one to two minutes.",
                (uint64_t)v->longest_iteration_us);
    scrub_metrics_put_node(v, out);
    put_confirmed_age(out, v, "nixie_node_confirmed_age_seconds",
                      "Age of the newest confirmation by Kafka.");
    put_error_totals(out, v, "nixie_node_kafka_errors_total",
                     "Kafka errors on this node, by kind.");
    put_current_errors(out, v, "nixie_node_kafka_failing",
                       "1 while an error of this kind is unresolved.");
}
