#include "cli/commands/source_url.h"

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/suggested_command.h"
#include "cli/text.h"
#include "model/outbox/url.h"

#include <stdlib.h>
#include <string.h>

enum { PASSWORD, CA, CERTIFICATE, KEY, SECRET_COUNT };
static const struct {
    const char *parameter, *option;
} secrets[SECRET_COUNT] = {{"password", "password"},
                           {"sslrootcert", "tls-ca"},
                           {"sslcert", "tls-cert"},
                           {"sslkey", "tls-key"}};

struct correction {
    struct buf url;
    bool needs_secret[SECRET_COUNT];
    bool has_query, is_changed;
};

static bool has_name(const char *assignment, const char *name) {
    return strncmp(assignment, name, strlen(name)) == 0 && assignment[strlen(name)] == '=';
}

static void keep_parameter(struct correction *c, const char *parameter) {
    buf_printf(&c->url, "%c%s", c->has_query ? '&' : '?', parameter);
    c->has_query = true;
}

static void correct_parameter(struct correction *c, const char *parameter) {
    static const char *const accepted[] = {OUTBOX_URL_PARAMETERS};
    bool is_accepted = strcmp(parameter, "ssl=true") == 0; /* libpq reads it as sslmode=require */
    for (size_t i = 0; i < sizeof accepted / sizeof *accepted; i++)
        is_accepted |= has_name(parameter, accepted[i]);
    c->is_changed |= !is_accepted;
    if (is_accepted)
        keep_parameter(c, parameter);
    else if (strcmp(parameter, "sslrootcert=system") == 0)
        keep_parameter(c, "sslmode=verify-full");
    else
        for (size_t i = 0; i < SECRET_COUNT; i++)
            c->needs_secret[i] |= has_name(parameter, secrets[i].parameter);
}

/* False if there is nothing to correct, or if it is unclear where a password ends. */
static bool correct_url(struct correction *c, const char *url) {
    if (strstr(url, "postgres://") != url && strstr(url, "postgresql://") != url)
        return false;
    const char *user = strstr(url, "://") + strlen("://");
    const char *at = memrchr(user, '@', strcspn(user, "/?")), *host = at != NULL ? at : user;
    if (strchr(at != NULL ? at + 1 : user, '@') != NULL)
        return false;
    const char *colon = memchr(user, ':', (size_t)(host - user)), *query = strchr(host, '?');
    c->is_changed = c->needs_secret[PASSWORD] = colon != NULL;
    buf_add(&c->url, url, (size_t)((colon != NULL ? colon : host) - url));
    buf_add(&c->url, host, strcspn(host, "?"));
    char *parameters = mem_strdup(query != NULL ? query + 1 : "");
    for (char *rest = parameters, *parameter; (parameter = strsep(&rest, "&")) != NULL;)
        if (parameter[0] != '\0')
            correct_parameter(c, parameter);
    free(parameters);
    return c->is_changed;
}

static void print_advice(const struct cli *cli, const struct outbox_command *command,
                         struct correction *c) {
    struct buf line = {.max = SIZE_MAX}, secret = {.max = SIZE_MAX};
    command_add_argument(&line, "", span_str(command->name));
    command_add_argument(&line, "", buf_span(&c->url));
    command_add_argument(&line, "--outbox ",
                         span_str(command->table != NULL ? command->table : "TABLE"));
    for (size_t i = 0; i < command->allow->n; i++)
        command_add_argument(&line, "--allow ", span_str(command->allow->items[i]));
    for (size_t i = 0; i < command->options->n; i++) {
        command_add_argument(&line, "--option ", span_str(command->options->items[i]));
        for (size_t s = 0; s < SECRET_COUNT; s++)
            c->needs_secret[s] &= !has_name(command->options->items[i], secrets[s].option);
    }
    for (size_t s = 0; s < SECRET_COUNT; s++) {
        if (!c->needs_secret[s])
            continue;
        buf_clear(&secret);
        buf_printf(&secret, "%s-%s", command->name, secrets[s].option);
        cli_error(cli, "put the URL's %s into the secret %.*s; see docs/sources/credentials.md",
                  secrets[s].parameter, (int)secret.n, secret.p);
        buf_printf(&line, " --option %s=", secrets[s].option);
        text_add_shell_word(buf_span(&secret), &line);
    }
    command_add_server_options(&line, cli);
    cli_error(cli, "with a corrected URL, run: nixie source add%.*s%s%s", (int)line.n, line.p,
              command->replaces ? " --replace" : "", command->is_dry_run ? " --dry-run" : "");
    buf_release(&secret);
    buf_release(&line);
}

void source_url_advise(const struct cli *cli, const struct outbox_command *command) {
    struct correction c = {.url.max = SIZE_MAX};
    if (correct_url(&c, command->url))
        print_advice(cli, command, &c);
    buf_release(&c.url);
}
