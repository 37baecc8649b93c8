/* The presence connection, which the kernel closes when this process dies. The server then ends its deliveries before their leases. */
#include "cli/work/work.h"

#include "base/clock.h"
#include "cli/servers.h"

#include <assert.h>
#include <stdio.h>

enum {
    RECONNECT_MS = 1000,
    REFUSED_MS = 60 * 1000,
};

/* libcurl reads the body only after this call. It keeps its length. */
static int on_connected(void *ctx, char *remote_ip, char *local_ip, int remote_port,
                        int local_port) {
    struct remote *r = ctx;
    (void)remote_ip, (void)local_ip, (void)remote_port;
    char body[32];
    const int n = snprintf(body, sizeof body, "{\"local_port\":%5d}", local_port);
    buf_clear(&r->body);
    buf_add(&r->body, body, (size_t)n);
    return CURL_PREREQFUNC_OK;
}

static void open_connection(struct work *w) {
    struct remote *r = &w->presence;
    remote_begin(r);
    buf_add_str(&r->path, "/presence");
    remote_header(r, "Nixie-Process: ", w->process_id);
    (void)on_connected(r, NULL, NULL, 0, 0);
    remote_prepare(r, "PUT", 0);
    (void)curl_easy_setopt(r->easy, CURLOPT_TIMEOUT_MS, 0L);
    (void)curl_easy_setopt(r->easy, CURLOPT_PREREQFUNCTION, on_connected);
    const CURLMcode added = curl_multi_add_handle(w->multi, r->easy);
    assert(added == CURLM_OK);
    w->presence_at_ms = TIME_NEVER;
}

void work_presence_close(struct work *w, int64_t now_ms) {
    struct remote *r = &w->presence;
    (void)curl_multi_remove_handle(w->multi, r->easy);
    (void)curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &r->status);
    if (r->status / 100 == 4 && r->reply == NULL)
        remote_complete(r, CURLE_OK); /* parses the error */
    const bool is_refused = work_is_nixie_error(r) && !remote_refresh_token(r);
    w->presence_at_ms = now_ms + (is_refused ? REFUSED_MS : RECONNECT_MS);
}

void work_presence_keep(struct work *w, int64_t now_ms) {
    const struct servers *servers = w->cli->servers;
    if (w->presence_at_ms == TIME_NEVER && w->presence.server != servers->urls[servers->current])
        work_presence_close(w, now_ms); /* after a failover */
    if (now_ms >= w->presence_at_ms)
        open_connection(w);
}
