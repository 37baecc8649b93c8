#include "app/config_help.h"

#include "base/glob.h"

#include <stdio.h>

/* A setting belongs to the first group with a pattern that matches its name. */
static const struct group {
    const char *title;
    const char *patterns[12];
} groups[] = {
    {"Basics", {"config", "data", "require-data", "durability", "check", "help"}},
    {"Defaults for all queues", {"default.*"}},
    {"Alerts", {"pager", "chat", "heartbeat", "backup-interval", "desk-url", "alerts-private"}},
    {"HTTP and access", {"http", "http-names", "token*", "tls-*", "insecure"}},
    {"Single sign-on", {"sso-*"}},
    {"RabbitMQ and Service Bus clients", {"amqp*", "servicebus-*"}},
    {"SQS and Pub/Sub clients", {"sqs-*", "pubsub-*"}},
    {"Webhooks and sources",
     {"outbound", "push*", "*proxy", "secrets-dir", "ambient-credentials*"}},
    {"Limits", {"*-max", "request-timeout", "idle-timeout", "error-reports-*"}},
    {"Storage",
     {"data-max-bytes", "disk-timeout", "succeeded-max-percent", "compaction-ratio",
      "segment-bytes", "scrub-*", "clock-grace"}},
    {"Cluster",
     {"cluster", "node*", "preferred-leader", "election-timeout", "status-http",
      "kafka-properties"}},
    {"Logging and tests", {"*"}},
    {0},
};

static const struct group *group_of(const struct setting *setting) {
    for (const struct group *g = groups;; g++)
        for (const char *const *pattern = g->patterns; *pattern != NULL; pattern++)
            if (glob_match(span_str(*pattern), span_str(setting->name)))
                return g;
}

static void print_setting(const struct setting *row) {
    char left[64];
    snprintf(left, sizeof left, "--%s %s", row->name, row->value ? row->value : "");
    printf("  %-28s %s%s%s%s%s\n", left, row->help, row->otherwise ? " (" : "",
           row->otherwise ? row->otherwise : "", row->otherwise ? ")" : "",
           row->traits & SETTING_LIVE ? " *" : "");
}

void config_print_help(const struct settings *settings) {
    printf(
        "usage: nixie serve [options]\n\n"
        "Runs the server until SIGTERM. For a new server, nixie init writes the recommended settings.\n"
        "When ready, prints \"listening PROTOCOL ADDR:PORT\" for each listener. Options can also be set as\n"
        "environment variables (NIXIE_HTTP, NIXIE_DEFAULT_MAX_RETRIES) or in the --config file\n"
        "(http = 127.0.0.1:8072), where switches take true or false. Sizes accept K, M, G and T.\n"
        "Defaults are in parentheses. Settings marked * are reloaded on SIGHUP.\n");
    for (const struct group *g = groups; g->title != NULL; g++) {
        printf("\n%s:\n", g->title);
        for (size_t i = 0; i < settings->row_count; i++)
            if (settings->rows[i].setting->help != NULL && group_of(settings->rows[i].setting) == g)
                print_setting(settings->rows[i].setting);
    }
    printf("\nexamples:\n"
           "  nixie serve --config /srv/nixie/nixie.conf\n"
           "  nixie serve --config /etc/nixie/nixie.conf --check\n"
           "  nixie serve --http 0.0.0.0:8072 --token-file /etc/nixie/token \\\n"
           "      --tls-cert cert.pem --tls-key key.pem\n\n"
           "exit status: 0 clean shutdown; 1 startup or runtime error; 2 invalid configuration;\n"
           "70 disk failure or corrupt data while serving\n");
}
