#include "api/front.h"
#include "api/openapi.h"
#include "api/view.h"
#include "engine/memory.h"

void handle_root(struct call *c) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_str(&w, "name", "nixie");
    view_str(&w, "version", NIXIE_VERSION);
    json_name(&w, "links");
    json_begin(&w, '{');
    view_str(&w, "queues", "/queues");
    view_str(&w, "dead", "/dead");
    view_str(&w, "groups", "/groups");
    view_str(&w, "redrives", "/redrives");
    view_str(&w, "discards", "/discards");
    view_str(&w, "topics", "/topics");
    view_str(&w, "vhosts", "/vhosts");
    view_str(&w, "policies", "/policies");
    view_str(&w, "definitions", "/definitions");
    view_str(&w, "audit", "/audit");
    view_str(&w, "workers", "/workers");
    view_str(&w, "schedules", "/schedules");
    view_str(&w, "stats", "/stats");
    view_str(&w, "events", "/events");
    view_str(&w, "doctor", "/doctor");
    view_str(&w, "clock", "/clock");
    view_str(&w, "cluster", "/cluster");
    view_str(&w, "config", "/config");
    view_str(&w, "server", "/server");
    view_str(&w, "session", "/session");
    view_str(&w, "sources", "/sources");
    view_str(&w, "tokens", "/tokens");
    view_str(&w, "backup", "/backup");
    view_str(&w, "repair", "/repair");
    view_str(&w, "openapi", "/openapi.json");
    view_str(&w, "metrics", "/metrics");
    view_str(&w, "health", "/healthz");
    view_str(&w, "ready", "/readyz");
    json_end(&w, '}');
    json_end(&w, '}');
}

void handle_server(struct call *c) {
    const struct disk_view disk = service_disk(c->service);
    const struct engine_memory memory = engine_memory(call_engine(c));
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_str(&w, "version", NIXIE_VERSION);
    view_time(&w, "started_at", c->api->started_at);
    view_number(&w, "log_bytes", disk.bytes);
    view_number(&w, "log_live_bytes", engine_stats(call_engine(c)).live_bytes);
    view_number(&w, "log_capacity_bytes", disk.capacity_bytes);
    view_number(&w, "memory_bytes", memory.used_bytes);
    view_number(&w, "memory_max_bytes", memory.capacity_bytes);
    view_number(&w, "http_connections", c->api->http.connection_count);
    view_flag(&w, "clustered", c->service->cluster != NULL);
    json_end(&w, '}');
}

void handle_healthz(struct call *c) {
    buf_add_str(c->reply.body, "{\"status\":\"ok\"}");
}

void handle_readyz(struct call *c) {
    if (c->service->draining)
        reply_problem(&c->reply, 503, "not ready", "the server is draining before shutdown");
    else if (service_is_hung(c->service))
        reply_problem(&c->reply, 503, "not ready", "the disk is hung");
    else if (!barrier_may_answer(&c->service->barrier)) /* asked here, and not waited for */
        reply_problem(
            &c->reply, 503, "not ready",
            "writes are not being confirmed: the cluster has no quorum or cannot reach Kafka");
    else if (!service_has_room(c->service))
        reply_problem(&c->reply, 503, "not ready", "the disk is full");
    else
        buf_add_str(c->reply.body, "{\"status\":\"ready\"}");
}

void handle_openapi(struct call *c) {
    buf_add_span(c->reply.body, openapi_text());
}
