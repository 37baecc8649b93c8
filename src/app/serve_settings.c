/* Applies, reloads and checks the settings of a server. */
#include "app/serve_int.h"

#include "alerts/alerts.h"
#include "app/preflight.h"
#include "base/notify.h"
#include "base/secrets.h"
#include "engine/health.h"
#include "engine/queues.h"
#include "engine/upkeep.h"
#include "net/tls.h"

#include <stdio.h>

void serve_update_certificate_status(struct serve *v) {
    const struct tls_validity validity = tls_context_validity(v->tls);
    v->service.certificate = (struct certificate_status){.starts_at = validity.not_before,
                                                         .expires_at = validity.not_after};
    certificate_names_describe(&v->certificate_names, &v->service.certificate);
}

void serve_apply_settings(struct serve *v) {
    const struct config *c = v->config;
    struct service_limits *l = &v->service.limits;
    log_level_set(c->log_level);
    log_format_set(c->log_format);
    preflight_warn(c);
    secrets_set_directory(c->secrets_dir);
    proxy_settings_apply(&c->proxy);
    v->service.is_outbound_off = !c->outbound;
    serve_update_certificate_status(v);
    v->service.data = c->data;
    v->service.data_bytes_max = c->data_bytes_max;
    v->service.identities = &v->config->identities;
    v->service.reauthorize_at = 0;
    v->service.settings = c->settings;
    l->connections_max = c->limits.connections_max;
    l->inflight_max = c->limits.inflight_max;
    l->request_timeout_ms = c->limits.request_timeout_ms;
    l->idle_timeout_ms = c->limits.idle_timeout_ms;
}

static void tell_waiting(const struct settings *s) {
    struct buf names;
    buf_init(&names, SIZE_MAX);
    for (size_t i = 0; i < s->row_count; i++) {
        if (s->rows[i].is_waiting)
            buf_printf(&names, "%s%s", names.n > 0 ? ", " : "", s->rows[i].setting->name);
    }
    if (names.n > 0)
        log_warn("changed settings that require a restart: %.*s", (int)names.n,
                 (const char *)names.p);
    buf_release(&names);
}

/* All of it, or nothing: connections that are open go on, whatever changes. */
void serve_on_reloaded(struct reload *r) {
    struct serve *v = (struct serve *)(void *)((char *)r - offsetof(struct serve, reload));
    if (v->service.draining) {
        v->is_reload_due = true;
        reload_discard(r);
        return;
    }
    if (r->config == NULL) {
        log_error("SIGHUP: keeping the previous settings: %s", r->trouble.text);
        notify("READY=1\n"
               "STATUS=serving with the previous settings: the new ones are invalid");
        return;
    }
    struct config *before = v->config;
    struct tls_context *tls_before = v->tls;
    v->config = r->config;
    v->tls = r->tls;
    certificate_names_reloaded(&v->certificate_names, tls_before, v->tls);
    serve_apply_settings(v);
    resources_check_certificate_names(&v->service.certificate);
    if (v->service.log != NULL)
        log_limit(v->service.log, v->config->data_bytes_max);
    if (v->is_serving) {
        engine_keep_succeeded(v->service.engine, v->config->succeeded_percent);
        engine_set_compaction_ratio(v->service.engine, v->config->compaction_ratio);
        engine_set_policy_defaults(v->service.engine, &v->config->defaults);
        engine_limit_reports(v->service.engine, v->config->reports);
        resources_limit_memory(&v->service, v->config->memory_bytes_max);
        alerts_configure(v->service.alerts, &v->config->alerts);
    }
    fronts_reload(&v->fronts, &r->fronts, v->tls);
    if (v->cluster != NULL)
        cluster_configure(v->cluster, v->config, v->tls);
    fronts_free(&r->fronts);
    if (before->token != NULL && v->config->token == NULL)
        log_warn("the server token was removed: requests without a token have full access");
    config_free(before);
    tls_context_free(tls_before);
    log_info("SIGHUP: reloaded settings, tokens, users and certificates");
    tell_waiting(v->config->settings);
    notify("READY=1\nSTATUS=serving");
}

void serve_on_hangup(void *ctx, int number) {
    struct serve *v = ctx;
    (void)number;
    v->is_reload_due = v->service.draining;
    if (v->service.draining)
        return;
    notify_reloading();
    reload_begin(&v->reload, v->config, v->tls);
}

static bool check_settings(struct serve *v, struct trouble *t) {
    if (!reload_open_tls(v->config, &v->tls, t) || !preflight_certificate(v->config, v->tls, t) ||
        !preflight_check(v->config, &v->fronts, t))
        return false;
    preflight_warn(v->config);
    serve_update_certificate_status(v);
    resources_check_certificate(&v->service.certificate);
    config_print(v->config);
    return true;
}

int serve_check(struct serve *v) {
    struct trouble t;
    bool ok = v->config->settings->asks_for_help || check_settings(v, &t);
    if (!ok) {
        settings_add_place(v->config->settings, &t);
        fprintf(stderr, "nixie serve: %s\n", t.text);
    }
    tls_context_free(v->tls);
    fronts_free(&v->fronts);
    config_free(v->config);
    return ok ? 0 : 2;
}
