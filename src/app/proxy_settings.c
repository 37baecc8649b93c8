#include "app/proxy_settings.h"

#include "base/logging.h"

#include <string.h>

enum { SET_PROXY, SET_NO_PROXY };

const struct setting proxy_rows[] = {
    {.name = "proxy",
     .value = "URL",
     .id = SET_PROXY,
     .traits = SETTING_LIVE | SETTING_SECRET,
     .otherwise = "none",
     .help = "HTTP proxy for webhooks, alerts and the HTTP requests of sources"},
    {.name = "no-proxy",
     .value = "HOST,...",
     .id = SET_NO_PROXY,
     .traits = SETTING_LIVE,
     .help = "domains, addresses and networks that are reached without the proxy"},
    {0},
};

bool proxy_settings_set(struct proxy *p, int id, const char *text, struct trouble *t) {
    const char *error =
        id == SET_PROXY ? proxy_parse_url(p, text) : proxy_parse_exceptions(p, text);
    return error == NULL || trouble_say(t, "%s", error);
}

void proxy_settings_apply(const struct proxy *p) {
    struct proxy previous;
    proxy_get_current(&previous);
    proxy_set_current(p);
    if (p->name[0] != '\0' && strcmp(p->name, previous.name) != 0)
        log_info("outbound HTTP uses the proxy %s; it resolves host names, so it must also refuse "
                 "internal addresses",
                 p->name);
}
