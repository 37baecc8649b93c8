/* The description of the server, and health checks. A draining server answers 503 before any of them runs. */
#include "api/management/internal.h"

#include "api/parameters.h"
#include "engine/memory.h"
#include "service/cluster.h"

#include <stdio.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#define DAY_MS INT64_C(86400000)

static const char *protocol_name(const struct service_listener *l) {
    if (strcmp(l->protocol, "http") == 0)
        return l->is_tls ? "https" : "http";
    return l->is_tls ? "amqp/ssl" : "amqp";
}

void write_server(struct json_writer *w, const struct service *s) {
    view_str(w, "product_name", "Nixie");
    view_str(w, "product_version", NIXIE_VERSION);
    view_str(w, "rabbitmq_version", RABBITMQ_VERSION);
    view_str(w, "management_version", RABBITMQ_VERSION);
    view_str(w, "cluster_name", NODE_NAME);
    view_str(w, "node", NODE_NAME);
    view_flag(w, "disable_stats", false);
    json_name(w, "listeners");
    json_begin(w, '[');
    for (size_t i = 0; i < SERVICE_LISTENERS && s->listeners[i].port != 0; i++) {
        json_begin(w, '{');
        view_str(w, "node", NODE_NAME);
        view_str(w, "protocol", protocol_name(&s->listeners[i]));
        view_number(w, "port", s->listeners[i].port);
        json_end(w, '}');
    }
    json_end(w, ']');
}

void management_whoami(struct management_call *m) {
    const struct call *c = m->call;
    json_begin(&m->out, '{');
    view_text(&m->out, "name", principal_name(c->service, &c->principal));
    json_name(&m->out, "tags");
    json_begin(&m->out, '[');
    json_put_str(&m->out,
                 management_is_admin(c->service, &c->principal) ? "administrator" : "management");
    json_end(&m->out, ']');
    json_end(&m->out, '}');
}

void management_cluster_name(struct management_call *m) {
    json_begin(&m->out, '{');
    view_str(&m->out, "name", NODE_NAME);
    json_end(&m->out, '}');
}

static void write_feature_flag(struct json_writer *w, const char *name, const char *description) {
    json_begin(w, '{');
    view_str(w, "name", name);
    view_str(w, "desc", description);
    view_str(w, "state", "enabled");
    view_str(w, "stability", "required");
    json_end(w, '}');
}

void management_feature_flags(struct management_call *m) {
    json_begin(&m->out, '[');
    write_feature_flag(&m->out, "quorum_queue", "Quorum queues");
    write_feature_flag(&m->out, "stream_queue",
                       "Listed for clients that require the flag. Nixie does not support streams");
    json_end(&m->out, ']');
}

/* rabbitmqadmin 2 requires all of these members. Those without an equivalent are 0 or empty. */
static void write_process(struct json_writer *w, const struct call *c) {
    struct rlimit files = {0};
    char pid[24];
    (void)getrlimit(RLIMIT_NOFILE, &files);
    snprintf(pid, sizeof pid, "%ld", (long)getpid());
    view_str(w, "os_pid", pid);
    view_number(w, "uptime", (uint64_t)MAX(c->now - c->api->started_at, 0));
    view_number(w, "processors", (uint64_t)MAX(sysconf(_SC_NPROCESSORS_ONLN), 1));
    view_number(w, "fd_total", MIN(files.rlim_cur, UINT32_MAX));
    view_number(w, "proc_total", 0);
    view_number(w, "run_queue", 0);
    view_number(w, "disk_free_limit", 0);
    view_str(w, "rates_mode", "basic");
    json_name(w, "enabled_plugins");
    json_put_raw(w, span_str("[]"));
}

static void write_node(struct management_call *m) {
    const struct call *c = m->call;
    const struct engine_memory memory = engine_memory(c->service->engine);
    const struct disk_view disk = service_disk(c->service);
    struct json_writer *w = &m->out;
    json_begin(w, '{');
    view_str(w, "name", NODE_NAME);
    view_str(w, "type", "disc");
    view_flag(w, "running", true);
    view_number(w, "mem_used", memory.used_bytes);
    view_number(w, "mem_limit", memory.capacity_bytes);
    view_flag(w, "mem_alarm", engine_memory_is_full(c->service->engine));
    view_number(w, "disk_free",
                disk.capacity_bytes > disk.bytes ? disk.capacity_bytes - disk.bytes : 0);
    view_flag(w, "disk_free_alarm", !service_has_room(c->service));
    view_flag(w, "being_drained", c->service->draining);
    write_process(w, c);
    json_end(w, '}');
}

void management_nodes(struct management_call *m) {
    json_begin(&m->out, '[');
    write_node(m);
    json_end(&m->out, ']');
}

void management_node(struct management_call *m) {
    if (span_equal_str(m->name, NODE_NAME))
        write_node(m);
    else
        reply_problem(&m->call->reply, 404, "not found", "Not Found");
}

static void reply_check(struct management_call *m, bool is_ok, const char *reason) {
    m->call->skips_commit = true; /* a full disk must not delay its own alarm */
    m->call->reply.status = is_ok ? 200 : 503;
    json_begin(&m->out, '{');
    view_str(&m->out, "status", is_ok ? "ok" : "failed");
    if (!is_ok)
        view_str(&m->out, "reason", reason);
    json_end(&m->out, '}');
}

void management_check_serving(struct management_call *m) {
    reply_check(m, engine_vhost_is_there(call_engine(m->call), span_str("/")),
                "the server is starting");
}

void management_check_alarms(struct management_call *m) {
    const struct service *s = m->call->service;
    if (engine_memory_is_full(s->engine))
        reply_check(m, false, "memory-max is reached");
    else
        reply_check(m, service_has_room(s), "the disk is full");
}

/* As in RabbitMQ, a single node passes. */
void management_check_quorum(struct management_call *m) {
    const struct service *s = m->call->service;
    struct cluster_view view = {0};
    if (s->cluster != NULL)
        s->cluster->look(s, &view);
    bool is_ok = view.count <= 1;
    for (const struct cluster_node *n = view.nodes; n < view.nodes + view.count; n++)
        is_ok |= !n->leads && !n->is_away && !n->is_full && !n->is_incomplete;
    reply_check(m, is_ok, "no standby can take over from the leader");
}

void management_check_port(struct management_call *m) {
    uint64_t port = parameter_number(m->name, "port", 1, UINT16_MAX, 0, &m->call->api->errors);
    bool is_found = false;
    for (size_t i = 0; i < SERVICE_LISTENERS; i++)
        is_found |= m->call->service->listeners[i].port == port;
    if (call_is_valid(m->call))
        reply_check(m, is_found, "no active listener");
}

void management_check_protocol(struct management_call *m) {
    const struct service_listener *listeners = m->call->service->listeners;
    bool is_alias = span_equal_str(m->name, "amqp091") || span_equal_str(m->name, "amqp0-9-1");
    struct span wanted = is_alias ? span_str("amqp") : m->name;
    bool is_found = false;
    for (size_t i = 0; i < SERVICE_LISTENERS && listeners[i].port != 0; i++)
        is_found |= span_equal_str(wanted, listeners[i].protocol) ||
                    span_equal_str(wanted, protocol_name(&listeners[i]));
    reply_check(m, is_found, "no active listener");
}

void management_check_certificate(struct management_call *m) {
    static const char *const units[] = {"days", "weeks", "months", "years", NULL};
    static const int64_t unit_days[] = {1, 7, 30, 365};
    struct call *c = m->call;
    int64_t count = (int64_t)parameter_number(m->name, "within", 0, 100000, 0, &c->api->errors);
    int64_t days = count * unit_days[parameter_choice(m->unit, "unit", units, &c->api->errors)];
    int64_t expires_at = c->service->certificate.expires_at;
    if (call_is_valid(c))
        reply_check(m, expires_at == 0 || expires_at > clock_now_ms() + days * DAY_MS,
                    "the certificate expires within that time");
}
