#include "app/cluster_settings.h"

#include "base/bytes.h"
#include "base/encoding.h"
#include "base/mem.h"
#include "replica/kafka.h"
#include "replica/node.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    SET_CLUSTER,
    SET_NODE,
    SET_NODE_HOST,
    SET_PREFERRED_LEADER,
    SET_ELECTION_TIMEOUT,
    SET_STATUS_HTTP,
    SET_KAFKA_PROPERTIES
};

#define PROPERTIES_BYTES_MAX (64 * 1024)
#define ELECTION_SECONDS_MAX 300

const struct setting cluster_rows[] = {
    {.name = "cluster",
     .value = "URL",
     .id = SET_CLUSTER,
     .otherwise = "none",
     .help = "replicate the log through kafka://HOST:PORT,HOST:PORT/TOPIC"},
    {.name = "node", .value = "NAME", .id = SET_NODE, .help = "unique name of this cluster node"},
    {.name = "node-host",
     .value = "HOST",
     .id = SET_NODE_HOST,
     .otherwise = "the host name",
     .help = "host advertised to other nodes when listening on all addresses"},
    {.name = "preferred-leader",
     .id = SET_PREFERRED_LEADER,
     .help = "take over the leader role of the cluster when this node is healthy"},
    {.name = "election-timeout",
     .value = "SECONDS",
     .id = SET_ELECTION_TIMEOUT,
     .otherwise = "2",
     .help = "time without a heartbeat of the leader after which this node takes over"},
    {.name = "status-http",
     .value = "ADDR:PORT",
     .id = SET_STATUS_HTTP,
     .otherwise = "off",
     .help = "address for this node's own health checks and metrics, as leader or standby"},
    {.name = "kafka-properties",
     .value = "FILE",
     .id = SET_KAFKA_PROPERTIES,
     .help = "librdkafka properties, such as security.protocol=SASL_SSL, one per line"},
    {0},
};

static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";

bool cluster_url(const char *text, char **ret_brokers, char **ret_topic, struct trouble *t) {
    static const char scheme[] = "kafka://";
    const char *brokers = text + sizeof scheme - 1, *slash = NULL;
    if (strncmp(text, scheme, sizeof scheme - 1) == 0)
        slash = strchr(brokers, '/');
    if (slash == NULL || slash == brokers || strspn(slash + 1, plain) == 0 ||
        slash[1 + strspn(slash + 1, plain)] != '\0')
        return trouble_say(t, "must be kafka://HOST:PORT,HOST:PORT/TOPIC");
    free(*ret_brokers);
    free(*ret_topic);
    *ret_brokers = strndup(brokers, (size_t)(slash - brokers));
    *ret_topic = strdup(slash + 1);
    return true;
}

/* Removes a byte order mark from the `n` bytes of `text` and validates the rest. */
static bool check_properties(char *text, size_t n, struct trouble *t) {
    const struct file_text file = encoding_read(span_of(text, n));
    if (file.error != NULL)
        return trouble_say(t, "%s", encoding_describe(file).words);
    memmove(text, file.text.p, file.text.n + 1);
    char error[KAFKA_TROUBLE];
    return kafka_properties_check(text, error) ||
           trouble_say(t, "is not a valid librdkafka configuration: %s", error);
}

bool cluster_properties(const char *path, char **ret, struct trouble *t) {
    FILE *f = fopen(path, "re");
    char *text = mem_alloc(PROPERTIES_BYTES_MAX + 1);
    size_t n = f != NULL ? fread(text, 1, PROPERTIES_BYTES_MAX + 1, f) : 0;
    bool ok = f != NULL && !ferror(f);
    if (!ok)
        (void)trouble_say(t, "%s", strerror(errno));
    else if (n > PROPERTIES_BYTES_MAX)
        ok = trouble_say(t, "is larger than 64 KiB");
    else
        ok = check_properties(text, n, t);
    if (f != NULL)
        fclose(f);
    if (!ok) {
        free(text);
        return false;
    }
    free(*ret);
    *ret = text;
    return true;
}

static bool set_node(struct cluster_settings *c, const char *text, struct trouble *t) {
    size_t n = strlen(text);
    c->node = text;
    return (n > 0 && n <= NODE_NAME_MAX && strspn(text, plain) == n) ||
           trouble_say(t, "must be 1 to %d letters, digits, dots, dashes or underscores",
                       NODE_NAME_MAX);
}

bool cluster_set(struct cluster_settings *c, int id, const char *text, struct trouble *t) {
    switch (id) {
    case SET_CLUSTER:
        return cluster_url(text, &c->brokers, &c->topic, t);
    case SET_NODE:
        return set_node(c, text, t);
    case SET_NODE_HOST:
        c->host = text;
        return *text != '\0' || trouble_say(t, "must be a name or an address");
    case SET_PREFERRED_LEADER:
        return value_switch(text, &c->is_preferred_leader, t);
    case SET_ELECTION_TIMEOUT:
        return value_seconds_between(text, NODE_PATIENCE_MS / 1000, ELECTION_SECONDS_MAX,
                                     &c->election_timeout_ms, t);
    case SET_STATUS_HTTP:
        return value_address_or_off(text, &c->status_host, &c->status_port, t);
    default:
        return cluster_properties(text, &c->properties, t);
    }
}

bool cluster_set_by_name(struct cluster_settings *c, const char *name, const char *text,
                         struct trouble *t) {
    const struct setting *row = cluster_rows;
    while (row->name != NULL && strcmp(row->name, name) != 0)
        row++;
    assert(row->name != NULL);
    return cluster_set(c, row->id, text, t);
}

bool cluster_check(const struct cluster_settings *c, bool may_be_public, struct trouble *t) {
    if (!c->brokers != !c->node)
        return setting_error(t, c->brokers != NULL ? "cluster" : "node",
                             "--cluster and --node must be set together");
    if (c->is_preferred_leader && c->brokers == NULL)
        return setting_error(t, "preferred-leader", "--preferred-leader requires --cluster");
    const char *host = c->status_host;
    if (host != NULL && c->brokers == NULL)
        return setting_error(t, "status-http", "--status-http requires --cluster");
    if (host != NULL && !may_be_public && strcmp(host, "localhost") != 0 &&
        strcmp(host, "::1") != 0 && strncmp(host, "127.", 4) != 0)
        return setting_error(
            t, "status-http",
            "--status-http %s is reachable from other machines: set --token, --token-file or --insecure",
            host);
    return true;
}

void cluster_settings_release(struct cluster_settings *c) {
    free(c->brokers);
    free(c->topic);
    free(c->status_host);
    free(c->status_port);
    free(c->properties);
    *c = (struct cluster_settings){0};
}
