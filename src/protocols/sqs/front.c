/* This front end as the server sees it (service/front.h): it has no door of its own. */
#include "protocols/sqs/bindings.h"
#include "protocols/sqs/handler.h"
#include "protocols/sqs/settings.h"
#include "protocols/sqs/sqs.h"

#include "base/mem.h"

#include <stdlib.h>

static void *start(struct service *s, const void *settings) {
    struct sqs *sqs = mem_alloc(sizeof *sqs);
    sqs->service = s;
    sqs->settings = settings;
    sqs->http = s->http;
    sqs->started_at = service_now(s);
    sqs->digests = mem_alloc(sizeof *sqs->digests);
    buf_init(&sqs->later_body, HTTP_REPLY_MAX);
    buf_init(&sqs->form, SIZE_MAX);
    buf_init(&sqs->message, SIZE_MAX);
    buf_init(&sqs->name, SIZE_MAX);
    buf_init(&sqs->texts, SIZE_MAX);
    const struct http_guest guest = {.handler = &sqs_handler, .self = sqs, .is_its = wire_is_its};
    http_server_share(s->http, &guest);
    return sqs;
}

static void reload(void *self, const void *settings) {
    ((struct sqs *)self)->settings = settings;
}

static void release(void *self) {
    struct sqs *sqs = self;
    attempts_release(&sqs->attempts);
    free(sqs->digests);
    buf_release(&sqs->later_body);
    buf_release(&sqs->form);
    buf_release(&sqs->message);
    buf_release(&sqs->name);
    buf_release(&sqs->texts);
    free(sqs);
}

const struct front sqs_front = {
    .name = "sqs",
    .rows = sqs_rows,
    .settings_new = sqs_settings_new,
    .set = sqs_settings_set,
    .source_is_read = sqs_settings_source_is_read,
    .check = sqs_settings_check,
    .settings_free = sqs_settings_free,
    .start = start,
    .reload = reload,
    .free = release,
};
