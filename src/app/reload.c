#include "app/reload.h"

#include "app/preflight.h"
#include "net/tls.h"

#include <stdio.h>
#include <string.h>

#define CHECK_INTERVAL_MS 3000

bool reload_open_tls(const struct config *c, struct tls_context **ret_tls, struct trouble *t) {
    char error[256];
    *ret_tls =
        c->tls_cert != NULL ? tls_context_new(c->tls_cert, c->tls_key, error, sizeof error) : NULL;
    return *ret_tls != NULL || c->tls_cert == NULL ||
           setting_error(t,
                         span_starts_with(span_str(error), TLS_KEY_ERROR) ? "tls-key" : "tls-cert",
                         "TLS: %s", error);
}

void reload_discard(struct reload *r) {
    if (r->config == NULL)
        return;
    fronts_free(&r->fronts);
    config_free(r->config);
    tls_context_free(r->tls);
    r->config = NULL;
    r->tls = NULL;
}

/* The certificate in use is accepted even after its expiry, so that other settings can still change. */
static bool load_certificate(struct reload *r) {
    return reload_open_tls(r->config, &r->tls, &r->trouble) &&
           (tls_context_validity(r->tls).not_after ==
                tls_context_validity(r->running_tls).not_after ||
            preflight_certificate(r->config, r->tls, &r->trouble));
}

static void work(struct loop_aside *aside) {
    struct reload *r = (struct reload *)(void *)aside;
    r->tls = NULL;
    r->config = config_read_again(r->running, &r->fronts, r->argc, r->argv, &r->trouble);
    if (r->config != NULL && !load_certificate(r)) {
        settings_add_place(r->config->settings, &r->trouble);
        reload_discard(r);
    }
}

static void note_result(struct reload *r) {
    const char *text = r->trouble.text, *end = r->config == NULL ? strstr(text, ": ") : NULL;
    if (end != NULL && end > text)
        snprintf(r->error_place, sizeof r->error_place, "%.*s", (int)(end - text), text);
    else
        snprintf(r->error_place, sizeof r->error_place, "%s",
                 r->config == NULL ? "the settings" : "");
    r->checked_at = loop_now(r->loop);
}

static void on_done(struct loop_aside *aside) {
    struct reload *r = (struct reload *)(void *)aside;
    r->is_busy = false;
    if (r->is_asked_again) { /* what was read may be half of what was saved */
        reload_discard(r);
        reload_begin(r, r->running, r->running_tls);
        return;
    }
    note_result(r);
    if (r->is_check)
        reload_discard(r);
    else
        r->done(r);
}

void reload_begin(struct reload *r, const struct config *running,
                  const struct tls_context *running_tls) {
    r->is_asked_again = r->is_busy;
    if (r->is_busy)
        return;
    r->is_busy = true;
    r->is_check = false;
    r->running = running;
    r->running_tls = running_tls;
    r->aside = (struct loop_aside){.work = work, .done = on_done};
    loop_aside(r->loop, &r->aside);
}

void reload_check_again(struct reload *r, const struct config *running,
                        const struct tls_context *running_tls) {
    if (r->error_place[0] == '\0' || r->is_busy ||
        loop_now(r->loop) - r->checked_at < CHECK_INTERVAL_MS)
        return;
    reload_begin(r, running, running_tls);
    r->is_check = true;
}
