/* Makes concurrent HTTP POST requests on a thread of its own, which starts with the first call. It reuses connections,
 * verifies certificates, follows no redirects, decompresses nothing, and uses the proxy of outbound/proxy.h. The caller
 * limits the number of calls. The client's functions and callbacks run on the loop thread. */
#pragma once

#include "base/bytes.h"
#include "outbound/url.h"

#include <sys/queue.h>

#define WEBHOOK_RESPONSE_KEPT 4096

struct loop;
struct webhook_client;

struct webhook_result {
    bool is_cancelled;           /* by webhook_client_stop; nothing else is set */
    int status;                  /* 0 if there was no response */
    enum address_result refusal; /* set if the rules refused all addresses of the host */
    bool is_denied_by_proxy;
    int64_t retry_after_seconds;
    char error_class
        [16]; /* empty for 2xx; else Http404, Resolve, Connect, Tls, Timeout, Transfer, Proxy or AddressRefused */
    /* Echoes of the URL's path and query, and of the secret headers, are overwritten in these two. */
    char error[256];
    struct buf body; /* the first bytes of the response */
};

/* Embedded in its owner, which must not touch it between webhook_client_add and `done`. */
struct webhook_call {
    char *url;
    struct url_origin origin;
    struct buf headers;         /* NUL-terminated lines */
    size_t secret_header_bytes; /* at the start of `headers` */
    struct buf body;
    int64_t timeout_ms; /* includes the name lookup */
    bool
        is_sent_once; /* it fails, instead of being repeated, if a reused connection closes without a response */
    bool needs_new_connection;
    bool is_trusted; /* the address rules do not apply */
    void (*done)(struct webhook_call *call);
    struct webhook_result result;

    TAILQ_ENTRY(webhook_call) link;
    int64_t deadline;
};

void webhook_call_init(struct webhook_call *call, const char *url, const struct url_origin *origin);
void webhook_call_release(struct webhook_call *call);
/* The name and the value must be valid in HTTP. */
void webhook_call_add_header(struct webhook_call *call, struct span name, struct span value);
bool webhook_call_has_header(const struct webhook_call *call, const char *name);
/* Sets the result of a call that got no response. */
void webhook_call_fail(struct webhook_call *call, const char *error_class, const char *reason);

struct webhook_client *webhook_client_new(struct loop *loop);
void webhook_client_free(struct webhook_client *c); /* stops it first */
/* Required before the first call. `ca_file` adds trusted certificates, or is NULL. Also adopts the current proxy. A change
 * stops the client, because open connections were checked against the old settings. */
void webhook_client_configure(struct webhook_client *c, const struct address_rules *rules,
                              const char *ca_file);

/* Queues a call, which webhook_client_flush starts. */
void webhook_client_add(struct webhook_client *c, struct webhook_call *call);
void webhook_client_flush(struct webhook_client *c);
/* Runs `done` for the calls that have ended. The client wakes the loop when there are any. */
void webhook_client_poll(struct webhook_client *c);
/* Cancels all calls, runs their `done` and closes all connections. The client remains usable. */
void webhook_client_stop(struct webhook_client *c);
