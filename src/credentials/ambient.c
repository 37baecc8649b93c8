#include "credentials/ambient.h"

#include "base/encoding.h"
#include "base/glob.h"
#include "base/mem.h"
#include "base/number.h"
#include "credentials/method.h"

#include <ctype.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
#define IPV6_CHARACTERS "abcdefABCDEF0123456789:."
#define HOST_BYTES_MAX 255

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static char *permitted_clouds, *permitted_hosts;

/* -- texts ----------------------------------------------------------------------------------- */

/* Removes and returns the text before the first separator. After the last part, rest->p is NULL. */
static struct span take_until(struct span *rest, char separator) {
    const struct span all = *rest;
    const uint8_t *end = all.n > 0 ? memchr(all.p, separator, all.n) : NULL;
    const size_t n = end != NULL ? (size_t)(end - all.p) : all.n;
    *rest = end != NULL ? span_of(end + 1, all.n - n - 1) : span_of(NULL, 0);
    return span_of(all.p, n);
}

static size_t count_leading(struct span text, const char *characters) {
    size_t n = 0;
    while (n < text.n && text.p[n] != '\0' && strchr(characters, text.p[n]) != NULL)
        n++;
    return n;
}

static bool equal_nocase(struct span a, struct span b) {
    return a.n == b.n && (a.n == 0 || strncasecmp((const char *)a.p, (const char *)b.p, a.n) == 0);
}

struct address {
    struct span host;
    uint64_t port; /* 0: none */
};

/* HOST[:PORT] or [IPV6][:PORT]. It refuses all that a URL parser could read differently, such as a user name. */
static bool parse_address(struct span text, struct address *ret) {
    size_t n = count_leading(text, NAME_CHARACTERS);
    if (span_starts_with(text, "[")) {
        n = 2 + count_leading(span_of(text.p + 1, text.n - 1), IPV6_CHARACTERS);
        if (n > text.n || text.p[n - 1] != ']')
            return false;
    }
    *ret = (struct address){.host = span_of(text.p, n)};
    return n > 0 && n <= HOST_BYTES_MAX &&
           (n == text.n ||
            (text.p[n] == ':' &&
             number_parse(span_of(text.p + n + 1, text.n - n - 1), UINT16_MAX, &ret->port) &&
             ret->port > 0));
}

/* -- patterns -------------------------------------------------------------------------------- */

bool ambient_is_aws_region(struct span label) {
    size_t words = 0;
    for (struct span rest = label; rest.n > 0; words++) {
        const struct span word = take_until(&rest, '-');
        const bool is_last = rest.p == NULL;
        for (size_t i = 0; i < word.n; i++)
            if (is_last ? !isdigit(word.p[i]) : !isalpha(word.p[i]))
                return false;
        if (word.n < (is_last ? 1 : 2) || word.n > (words == 0 || is_last ? 4 : 16))
            return false;
        if (is_last)
            return words == 2 || words == 3;
    }
    return false;
}

static size_t count_labels(struct span name) {
    size_t count = 0;
    for (; name.p != NULL; count++)
        (void)take_until(&name, '.');
    return count;
}

bool ambient_host_matches(struct span pattern, struct span host) {
    const size_t wanted = count_labels(pattern);
    size_t present = count_labels(host);
    for (; span_starts_with(pattern, "**.") && present > wanted; present--)
        if (take_until(&host, '.').n == 0)
            return false;
    bool matches = present == wanted;
    while (matches && pattern.p != NULL) {
        const struct span rule = take_until(&pattern, '.'), label = take_until(&host, '.');
        if (span_equal_str(rule, "REGION"))
            matches = ambient_is_aws_region(label);
        else if (span_starts_with(rule, "*-"))
            matches = glob_match(rule, label);
        else
            matches = span_starts_with(rule, "*") ? label.n > 0 : equal_nocase(rule, label);
    }
    return matches;
}

/* An entry of `ambient-credentials-hosts`: an address, or "*." and an address for all hosts below it. */
static bool parse_entry(struct span entry, struct address *ret, bool *ret_is_domain) {
    entry = encoding_trim(entry);
    *ret_is_domain = span_starts_with(entry, "*.");
    if (*ret_is_domain)
        entry = span_of(entry.p + 1, entry.n - 1);
    else if (span_starts_with(entry, "."))
        return false; /* it would match no host */
    return parse_address(entry, ret) && ret->host.n > *ret_is_domain;
}

static bool is_listed(const char *list, const struct address *a) {
    for (struct span rest = span_str(list); rest.n > 0;) {
        struct address entry;
        bool is_domain;
        if (!parse_entry(take_until(&rest, ','), &entry, &is_domain))
            continue;
        struct span host = a->host;
        if (is_domain && host.n > entry.host.n)
            host = span_of(host.p + host.n - entry.host.n, entry.host.n);
        if (equal_nocase(host, entry.host) && (entry.port == 0 || entry.port == a->port))
            return true;
    }
    return false;
}

/* -- settings -------------------------------------------------------------------------------- */

static bool replace(char **setting, const char *value) {
    const bool differs = !span_equal(span_str(*setting), span_str(value));
    free(*setting);
    *setting = value != NULL ? mem_strdup(value) : NULL;
    return differs;
}

bool ambient_configure(const char *clouds, const char *hosts) {
    pthread_mutex_lock(&mutex);
    const bool clouds_differ = replace(&permitted_clouds, clouds),
               hosts_differ = replace(&permitted_hosts, hosts);
    pthread_mutex_unlock(&mutex);
    return clouds_differ || hosts_differ;
}

bool ambient_check_clouds(const char *clouds, char error[static CREDENTIAL_ERROR_MAX]) {
    bool ok = true;
    for (struct span rest = span_str(strcmp(clouds, "none") != 0 ? clouds : "");
         ok && rest.n > 0;) {
        const struct credential_method *m =
            credential_method_find(encoding_trim(take_until(&rest, ',')));
        ok = m != NULL && m->is_ambient != NULL;
    }
    int n = snprintf(error, CREDENTIAL_ERROR_MAX, "must be none, or a list with commas of:");
    for (const struct credential_method *const *m = credential_methods; *m != NULL; m++)
        if ((*m)->is_ambient != NULL)
            n += snprintf(error + n, (size_t)(CREDENTIAL_ERROR_MAX - n), " %s", (*m)->name);
    return ok;
}

bool ambient_check_hosts(const char *hosts, char error[static CREDENTIAL_ERROR_MAX]) {
    struct address entry;
    bool ok = true, is_domain;
    for (struct span rest = span_str(hosts); ok && rest.n > 0;)
        ok = parse_entry(take_until(&rest, ','), &entry, &is_domain);
    snprintf(error, CREDENTIAL_ERROR_MAX,
             "must be a list with commas of HOST, HOST:PORT or *.DOMAIN, without a scheme");
    return ok;
}

/* -- decisions ------------------------------------------------------------------------------- */

bool ambient_is_used(const struct credential_method *method,
                     const struct credential_config *config) {
    return method->is_ambient != NULL && method->is_ambient(config);
}

bool ambient_is_permitted(const struct credential_method *method,
                          const struct credential_config *config,
                          char error[static CREDENTIAL_ERROR_MAX]) {
    bool ok = config->is_from_operator || !ambient_is_used(method, config);
    pthread_mutex_lock(&mutex);
    for (struct span rest = span_str(permitted_clouds); !ok && rest.n > 0;)
        ok = span_equal_str(encoding_trim(take_until(&rest, ',')), method->name);
    pthread_mutex_unlock(&mutex);
    if (!ok)
        snprintf(error, CREDENTIAL_ERROR_MAX,
                 "auth=%s uses the machine's identity, which needs %s in the server setting "
                 "ambient-credentials",
                 method->name, method->name);
    return ok;
}

static bool is_extra_host(const struct credential_config *config, const struct address *a) {
    if (config->is_from_operator)
        return is_listed(credential_option(config, AMBIENT_HOSTS_SETTING), a);
    pthread_mutex_lock(&mutex);
    const bool ok = is_listed(permitted_hosts, a);
    pthread_mutex_unlock(&mutex);
    return ok;
}

static bool is_own_host(const struct credential_method *method, struct span host) {
    for (const char *const *pattern = method->hosts; pattern && *pattern; pattern++)
        if (ambient_host_matches(span_str(*pattern), host))
            return true;
    return false;
}

static bool is_tls_scheme(struct span scheme) {
    return glob_match(span_str("*+ssl"), scheme) ||
           span_is_one_of(scheme, (const char *const[]){"https", "amqps", "sqs", "pubsub",
                                                        "servicebus", NULL});
}

/* 0 if the scheme has none. */
static uint64_t default_port(struct span scheme) {
    if (span_is_one_of(scheme, (const char *const[]){"https", "sqs", NULL}))
        return 443;
    if (span_is_one_of(scheme, (const char *const[]){"http", "sqs+http", NULL}))
        return 80;
    return span_starts_with(scheme, "kafka") ? 9092 : 0;
}

static struct span scheme_of(const char *url) {
    return span_of(url, strcspn(url, ":"));
}

static struct span authority_of(const char *url) {
    const char *rest = url + scheme_of(url).n;
    const char *authority = strncmp(rest, "://", 3) == 0 ? rest + 3 : "";
    return span_of(authority, strcspn(authority, "/?#"));
}

bool ambient_is_same_or_listed_host(const struct credential_config *config, const char *url) {
    struct address own, a;
    if (!parse_address(authority_of(config->url), &own) || !parse_address(authority_of(url), &a))
        return false;
    if (a.port == 0)
        a.port = default_port(scheme_of(url));
    return equal_nocase(a.host, own.host) || is_extra_host(config, &a);
}

bool ambient_allows_url(const struct credential_method *method,
                        const struct credential_config *config, const char *url,
                        char error[static CREDENTIAL_ERROR_MAX]) {
    if (!ambient_is_used(method, config))
        return true;
    if (!ambient_is_permitted(method, config, error))
        return false;
    const struct span scheme = scheme_of(url);
    for (struct span rest = authority_of(url); rest.p != NULL;) {
        const struct span text = take_until(&rest, ',');
        struct address a;
        if (!parse_address(text, &a)) {
            snprintf(error, CREDENTIAL_ERROR_MAX,
                     "the machine's identity is sent only to a URL with a plain HOST[:PORT]");
            return false;
        }
        if (a.port == 0)
            a.port = default_port(scheme);
        const bool is_own = is_own_host(method, a.host);
        if ((is_own && is_tls_scheme(scheme)) || is_extra_host(config, &a))
            continue;
        snprintf(error, CREDENTIAL_ERROR_MAX, "the machine's %s identity is not sent to %.*s%s%s",
                 method->name, (int)text.n, text.p,
                 is_own ? " without TLS"
                        : ", which is neither a service of that cloud nor listed in ",
                 is_own                     ? ""
                 : config->is_from_operator ? "the property nixie." AMBIENT_HOSTS_SETTING
                                            : "the server setting " AMBIENT_HOSTS_SETTING);
        return false;
    }
    return true;
}
