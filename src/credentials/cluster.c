#include "credentials/cluster.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "base/secrets.h"
#include "credentials/ambient.h"
#include "credentials/kafka.h"
#include "credentials/kafka_properties.h"
#include "credentials/method.h"

#include <pthread.h>
#include <strings.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct credential_provider *shared;
static unsigned users;

/* Returns the options as an object, or NULL if they are not UTF-8. As with properties, the last of one name counts. */
static struct json *read_options(const char *properties, const char **ret_scheme) {
    char *text = mem_strdup(properties != NULL ? properties : "");
    struct buf object = {.max = SIZE_MAX};
    struct json_writer w;
    bool is_utf8 = true;
    json_writer_init(&w, &object);
    json_begin(&w, '{');
    *ret_scheme = "kafka+ssl";
    for (struct kafka_properties p = {.rest = text}; is_utf8 && kafka_properties_next(&p);) {
        if (p.value != NULL && strcmp(p.name, "security.protocol") == 0)
            *ret_scheme = strcasecmp(p.value, "sasl_ssl") == 0         ? "kafka+ssl"
                          : strcasecmp(p.value, "sasl_plaintext") == 0 ? "kafka"
                                                                       : NULL;
        if (p.value == NULL || !span_starts_with(span_str(p.name), CLUSTER_OPTION_PREFIX))
            continue;
        is_utf8 = span_is_utf8(span_str(p.name)) && span_is_utf8(span_str(p.value));
        if (is_utf8) {
            member_put_name(&w, span_str(p.name + strlen(CLUSTER_OPTION_PREFIX)));
            json_put_str(&w, p.value);
        }
    }
    json_end(&w, '}');
    struct json *options = is_utf8 ? json_parse_container(buf_span(&object)) : NULL;
    buf_release(&object);
    secret_free(text);
    return options;
}

/* NULL after credential_fail(). */
static const struct credential_method *check_options(struct credential_fetch *f) {
    static const char *const common[] = {"auth", AMBIENT_HOSTS_SETTING, KAFKA_EXTENSIONS_OPTION,
                                         KAFKA_PRINCIPAL_OPTION, NULL};
    const struct json *options = f->config->options;
    const struct credential_method *method = credential_method_find(member_text(options, "auth"));
    if (method == NULL) {
        credential_fail(f, CLUSTER_OPTION_PREFIX "auth must be one of:");
        for (const struct credential_method *const *m = credential_methods; *m != NULL; m++)
            credential_fail(f, "%s %s", f->error, (*m)->name);
        return NULL;
    }
    for (size_t i = 0; i < json_count(options); i++) {
        const struct span name = json_name_at(options, i);
        if (!span_is_one_of(name, common) && credential_method_option(method, name) == NULL) {
            credential_fail(f, CLUSTER_OPTION_PREFIX "%s is not an option of the method %s", name.p,
                            method->name);
            return NULL;
        }
    }
    const char *hosts = credential_option(f->config, AMBIENT_HOSTS_SETTING);
    if (hosts == NULL || ambient_check_hosts(hosts, f->error))
        return method;
    credential_fail(f, CLUSTER_OPTION_PREFIX AMBIENT_HOSTS_SETTING " %s", f->error);
    return NULL;
}

bool cluster_credentials_read(const char *properties, const char *brokers,
                              struct credential_provider **ret,
                              char error[static CREDENTIAL_ERROR_MAX]) {
    const char *scheme;
    struct json *options = read_options(properties, &scheme);
    struct credential_config config = {
        .owner = "cluster", .options = options, .is_from_operator = true};
    struct credential_fetch f;
    credential_fetch_init(&f, &config, NULL);
    const struct credential_method *method = NULL;
    if (options == NULL)
        credential_fail(&f, "a " CLUSTER_OPTION_PREFIX " line is not valid UTF-8");
    else if (json_count(options) > 0 && scheme == NULL)
        credential_fail(&f, CLUSTER_OPTION_PREFIX
                        "auth needs the security.protocol SASL_SSL or SASL_PLAINTEXT");
    else if (json_count(options) > 0)
        method = check_options(&f);
    bool ok = method != NULL || (options != NULL && json_count(options) == 0);
    struct credential_provider *p = NULL;
    if (method != NULL) {
        config.url = credential_printf(&f, "%s://%s", scheme, brokers != NULL ? brokers : "");
        p = credential_provider_new(method, &config);
        ok = credential_provider_check(p, f.error) &&
             (brokers == NULL ||
              (kafka_auth_check(p, f.error) && credential_provider_allows(p, config.url, f.error)));
    }
    if (ok) {
        *ret = p;
    } else {
        credential_provider_free(p);
        memcpy(error, f.error, sizeof f.error);
    }
    credential_fetch_release(&f);
    json_free(options);
    return ok;
}

struct credential_provider *cluster_credentials_join(struct credential_provider *provider) {
    pthread_mutex_lock(&mutex);
    if (users++ == 0)
        shared = credential_provider_share(provider);
    struct credential_provider *result = shared;
    pthread_mutex_unlock(&mutex);
    credential_provider_free(provider);
    return result;
}

void cluster_credentials_leave(void) {
    pthread_mutex_lock(&mutex);
    struct credential_provider *last = --users == 0 ? shared : NULL;
    pthread_mutex_unlock(&mutex);
    credential_provider_free(last);
}

bool cluster_credentials_state(struct credential_state *ret) {
    pthread_mutex_lock(&mutex);
    const bool exists = users > 0;
    if (exists)
        credential_provider_state(shared, ret);
    pthread_mutex_unlock(&mutex);
    return exists;
}
