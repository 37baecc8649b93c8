#include "app/init/next_steps.h"

#include "app/init/lines.h"
#include "app/init/system.h"
#include "base/shell.h"
#include "net/tls.h"

#include <stdio.h>

/* Prints `text`, in which each % stands for the next of `words`, quoted for a shell. */
static void print_command(const char *text, const char *const words[]) {
    struct buf line;
    buf_init(&line, SIZE_MAX);
    for (; *text != '\0'; text++) {
        if (*text == '%')
            shell_put_argument(&line, span_str(*words++));
        else
            buf_add_byte(&line, (uint8_t)*text);
    }
    printf("    %.*s\n", (int)line.n, (const char *)line.p);
    buf_release(&line);
}
#define COMMAND(text, ...) print_command(text, (const char *const[]){__VA_ARGS__})

static void print_no_pager(const struct setup *s) {
    printf("\nNothing will page you, because there is no pager. Set one in %s.\n", s->config);
}

static void print_backup_note(const struct setup *s) {
    if (s->is_system)
        printf(
            "\nA timer backs up to " SYSTEM_BACKUP_DIRECTORY
            " every hour, and three failures in a row\n"
            "cause a page. The backups stay on this machine until you set UPLOAD in %s/backup.conf.\n",
            s->directory);
    else
        puts(
            "\nNo backup is set up. Schedule `nixie backup FOLDER --then 'UPLOAD COMMAND'` every hour, and\n"
            "then activate backup-interval in nixie.conf, so that failing backups page you.");
}

static void print_first_worker(const struct setup *s, const char *program) {
    char token[PATH_MAX + 16];
    snprintf(token, sizeof token, "%s/worker.token", s->directory);
    puts("\nSend a message, and start a first worker with its own token:\n");
    COMMAND("% enqueue jobs hello", program);
    COMMAND("% token create worker --role consume --queues jobs --save %", program, token);
    COMMAND("NIXIE_TOKEN_FILE=% % work jobs -- cat", token, program);
}

/* A running client keeps the certificates that it has read, and a renewal may change the intermediate, so roots are better than the
 * server's chain. They are named, because Node.js and Java have their own, which lack a CA that was added to the system's. */
static const char *choose_ca_file(const struct setup *s) {
    /* Not every system has OpenSSL's default file. */
    const char *const bundles[] = {tls_system_ca_file(), "/etc/ssl/certs/ca-certificates.crt"};
    for (size_t i = 0; i < sizeof bundles / sizeof *bundles; i++) {
        if (bundles[i][0] == '/' && tls_chain_is_trusted(s->tls_cert, bundles[i]))
            return bundles[i];
    }
    return s->tls_cert;
}

void next_steps_print_new(const struct setup *s, const char *program) {
    if (s->is_system) {
        puts("\nThe service nixie is running. In a root shell, use the administrator's token:\n");
    } else {
        puts("\nStart the server:\n");
        COMMAND("% serve --config %", program, s->config);
        puts("\nIn another terminal, use the administrator's token:\n");
    }
    if (s->url[0] != '\0')
        COMMAND("export NIXIE_TOKEN_FILE=% NIXIE_SERVER=% NIXIE_CACERT=%", s->token, s->url,
                choose_ca_file(s));
    else
        COMMAND("export NIXIE_TOKEN_FILE=%", s->token);
    if (s->cluster != NULL) {
        puts(
            "\nThe node serves once it has read the topic, which `nixie cluster init` creates. Check that it has joined:\n");
        COMMAND("% cluster", program);
    }
    if (s->pager != NULL || s->chat != NULL) {
        puts("\nProve that the alerts arrive:\n");
        COMMAND("% alerts test", program);
    }
    print_first_worker(s, program);
    if (s->url[0] == '\0')
        puts("\nThe server accepts only local clients, because it has no certificate.");
    if (s->url[0] == '\0' && s->cluster != NULL)
        puts(
            "Nodes on other machines cannot reach this one. On one machine, give each node its own http and amqp ports.");
    print_backup_note(s);
    if (s->pager == NULL)
        print_no_pager(s);
    else if (s->heartbeat == NULL)
        printf("\nNothing will tell you when this server is down. Set heartbeat in %s.\n",
               s->config);
}

static void print_if_different(struct span existing, const char *option, const char *name,
                               const char *given) {
    struct settings_line line;
    if (given != NULL && given[0] != '\0' && lines_find(existing, name, &line) &&
        !span_equal_str(line.value, given))
        printf("\n--%s was not applied: line %u has another value.\n", option, line.line);
}

void next_steps_print_existing(const struct setup *s, const char *program, struct span existing,
                               struct span missing) {
    printf("%s exists, and was not changed.\n", s->config);
    if (missing.n == 0) {
        puts("No recommended line is missing.");
    } else {
        printf(
            "Add these recommended lines:\n%.*s\nFor existing queues, first read docs/operations/installation.md#existing-servers.\n"
            "Then check the file, and restart the server:\n\n",
            (int)missing.n, (const char *)missing.p);
        COMMAND("% serve --config % --check", program, s->config);
    }
    if (s->is_system && missing.n > 0)
        puts("    systemctl enable nixie nixie-backup.timer\n"
             "    systemctl restart nixie nixie-backup.timer");
    if (s->is_system && lines_find(missing, "tls-cert", NULL))
        printf("\nThe backup then needs NIXIE_SERVER=%s in %s/backup.conf.\n", s->url,
               s->directory);
    print_if_different(existing, "pager", "pager", s->pager);
    print_if_different(existing, "chat", "chat", s->chat);
    print_if_different(existing, "heartbeat", "heartbeat", s->heartbeat);
    print_if_different(existing, "tls-cert", "tls-cert", s->tls_cert);
    print_if_different(existing, "cluster", "cluster", s->cluster);
    print_if_different(existing, "node", "node", s->node);
    print_if_different(existing, "host", "node-host", s->node_host);
    print_if_different(existing, "kafka-properties", "kafka-properties", s->kafka_properties);
    if (!lines_find(existing, "backup-interval", NULL))
        print_backup_note(s);
    if (s->pager == NULL && !lines_find(existing, "pager", NULL))
        print_no_pager(s);
}
