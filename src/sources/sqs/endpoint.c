#include "sources/sqs/endpoint.h"

#include "base/glob.h"

#include <ctype.h>

#define REGION_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"
#define HOST_CHARACTERS REGION_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ._:[]"

static bool is_aws(const char *name) {
    static const char *const domains[] = {"*.amazonaws.*", "*.aws",      "*.amazonwebservices.*",
                                          "*.ic.gov",      "*.sgov.gov", "*.adc-e.uk"};
    for (size_t i = 0; i < sizeof domains / sizeof domains[0]; i++)
        if (glob_match(span_str(domains[i]), span_str(name)))
            return true;
    return false;
}

/* The last label of the form eu-west-1: the name of a VPC endpoint, which comes first, may look similar. */
static struct span region_in(const char *name) {
    struct span region = {0};
    while (*name != '\0') {
        const struct span label = span_of(name, strcspn(name, "."));
        if (glob_match(span_str("*-*-*"), label) && isdigit(label.p[label.n - 1]))
            region = label;
        name += label.n + (name[label.n] == '.');
    }
    return region;
}

static bool read_region(struct source_context *context, struct sqs_endpoint *e) {
    char name[sizeof e->host] = "";
    for (size_t i = 0; e->host[i] != '\0' && e->host[i] != ':'; i++)
        name[i] = (char)tolower((unsigned char)e->host[i]);
    e->is_aws = is_aws(name);
    struct span region = span_str(source_option(context->config, "region"));
    if (region.p == NULL)
        region = e->is_aws && strcmp(name, "queue.amazonaws.com") != 0 ? region_in(name)
                                                                       : span_str("us-east-1");
    if (region.n == 0 || region.n >= sizeof e->region ||
        strspn((const char *)region.p, REGION_CHARACTERS) != region.n)
        return source_fail(context, "set the option region to a name such as eu-west-1");
    memcpy(e->region, region.p, region.n);
    return true;
}

bool sqs_endpoint_read(struct source_context *context, struct sqs_endpoint *e) {
    const char *url = context->config->url, *host = strstr(url, "://") + 3;
    size_t n = strspn(host, HOST_CHARACTERS);
    *e = (struct sqs_endpoint){.uses_tls = strncmp(url, "sqs:", 4) == 0};
    if (n == 0 || n >= sizeof e->host || (host[n] != '\0' && strcmp(host + n, "/") != 0))
        return source_fail(
            context,
            "the URL must be sqs://HOST[:PORT] or sqs+http://HOST[:PORT], without a queue");
    memcpy(e->host, host, n);
    return read_region(context, e);
}

bool sqs_is_aws(struct source_context *context) {
    struct sqs_endpoint endpoint;
    return sqs_endpoint_read(context, &endpoint) && endpoint.is_aws;
}

int64_t sqs_count_lag_ms(struct source_context *context) {
    enum { AWS_LAG_MS = 60000, LAG_MS = 5000 };
    return sqs_is_aws(context) ? AWS_LAG_MS : LAG_MS;
}
