#include "sources/rabbitmq/queues.h"

#include "base/glob.h"
#include "base/percent.h"
#include "sources/transport.h"

#define LISTING_BYTES_MAX (4 * 1024 * 1024)
#define LISTING_SECONDS_MAX 20L

static bool has_pattern(struct source_names names) {
    for (size_t i = 0; i < names.count; i++)
        if (strchr(names.items[i], '*') != NULL)
            return true;
    return false;
}

static bool check_names(struct source_context *context, struct source_names names) {
    for (size_t i = 0; i < names.count; i++)
        if (strlen(names.items[i]) > RABBIT_NAME_MAX)
            return source_fail(context, "a queue name has at most %d bytes", RABBIT_NAME_MAX);
    if (has_pattern(names) && source_option(context->config, "management-url") == NULL)
        return source_fail(
            context, "AMQP cannot list queues: name each queue, or set the option management-url");
    return true;
}

bool rabbit_queues_check(struct source_context *context) {
    const char *url = source_option(context->config, "management-url");
    if (url != NULL && ((strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0) ||
                        strpbrk(url, "@?#") != NULL))
        return source_fail(
            context, "management-url must be http[s]://HOST[:PORT][/PREFIX], without credentials");
    return check_names(context, context->config->live) &&
           check_names(context, context->config->dead);
}

static struct json *read_listing(struct source_context *context, CURL *curl, const char *error) {
    struct buf body;
    struct json_error ignored;
    long status = 0;
    buf_init(&body, LISTING_BYTES_MAX);
    transport_set_output(curl, &body);
    CURLcode code = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    struct json *listing =
        code == CURLE_OK && status == 200 ? json_parse_lossy(buf_span(&body), &ignored) : NULL;
    buf_release(&body);
    if (json_is(listing, JSON_ARRAY))
        return listing;
    json_free(listing);
    if (code == CURLE_WRITE_ERROR)
        source_fail(context, "the list of queues exceeds %d bytes", LISTING_BYTES_MAX);
    else if (code != CURLE_OK)
        transport_fail(context, code, error);
    else
        source_fail(context, "the management API did not list the queues (HTTP status %ld)",
                    status);
    return NULL;
}

/* Returns an array of objects with a `name`. */
static struct json *fetch_listing(const struct rabbit_client *c) {
    struct buf url, password;
    buf_init(&url, SIZE_MAX);
    buf_init(&password, SIZE_MAX);
    buf_add_str(&url, source_option(c->context->config, "management-url"));
    buf_add_str(&url, url.p[url.n - 1] == '/' ? "api/queues/" : "/api/queues/");
    percent_encode(span_str(c->url.vhost), &url);
    buf_add_str(&url, "?columns=name&disable_stats=true");
    buf_add_byte(&url, '\0');
    char error[CURL_ERROR_SIZE];
    struct json *listing = NULL;
    CURL *curl = transport_new(c->context, (const char *)url.p, error);
    if (curl != NULL && rabbit_password(c->context, &password)) {
        buf_add_byte(&password, '\0');
        curl_easy_setopt(curl, CURLOPT_USERNAME, c->url.user);
        curl_easy_setopt(curl, CURLOPT_PASSWORD, (const char *)password.p);
        curl_easy_setopt(curl, CURLOPT_TIMEOUT, LISTING_SECONDS_MAX);
        listing = read_listing(c->context, curl, error);
    }
    transport_free(curl);
    buf_release(&password);
    buf_release(&url);
    return listing;
}

bool rabbit_queues_contain(const struct rabbit_queues *list, const char *name) {
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->items[i].name, name) == 0)
            return true;
    return false;
}

/* False if the list is full. */
static bool add_name(struct rabbit_queues *list, struct span name, bool is_live) {
    struct rabbit_queue q = {.is_live = is_live};
    if (name.n <= RABBIT_NAME_MAX)
        memcpy(q.name, name.p, name.n);
    if (q.name[0] == '\0' || rabbit_queues_contain(list, q.name))
        return true;
    if (list->count == RABBIT_QUEUES_MAX)
        return false;
    list->items[list->count++] = q;
    return true;
}

static bool add_pattern(struct rabbit_queues *list, const struct json *listing, const char *pattern,
                        bool is_live) {
    if (strchr(pattern, '*') == NULL)
        return add_name(list, span_str(pattern), is_live);
    bool has_match = false;
    for (size_t i = 0; i < json_count(listing); i++) {
        const struct json *name = json_get(json_at(listing, i), "name");
        if (!json_is(name, JSON_STRING) || !glob_match(span_str(pattern), json_string(name)))
            continue;
        has_match = true;
        if (!add_name(list, json_string(name), is_live))
            return false;
    }
    if (!has_match)
        list->unmatched = pattern;
    return true;
}

bool rabbit_queues_discover(const struct rabbit_client *c, struct rabbit_queues *list) {
    const struct source_config *config = c->context->config;
    struct json *listing = NULL;
    if (has_pattern(config->live) || has_pattern(config->dead)) {
        listing = fetch_listing(c);
        if (listing == NULL)
            return false;
    }
    list->count = 0;
    list->unmatched = NULL;
    bool fits = true;
    /* A queue that matches both kinds holds dead letters. */
    for (size_t i = 0; fits && i < config->dead.count; i++)
        fits = add_pattern(list, listing, config->dead.items[i], false);
    for (size_t i = 0; fits && i < config->live.count; i++)
        fits = add_pattern(list, listing, config->live.items[i], true);
    json_free(listing);
    return fits || source_fail(c->context, "more than %d queues match; use several sources",
                               RABBIT_QUEUES_MAX);
}
