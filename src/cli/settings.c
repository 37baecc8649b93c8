#include "cli/settings.h"

#include "base/encoding.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/setting.h"
#include "base/settings_file.h"
#include "cli/input.h"
#include "cli/servers.h"
#include "cli/text.h"

#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { SERVER_BYTES_MAX = 4096, TOKEN_FILE_BYTES_MAX = 2 * SETTING_TOKEN_BYTES };

static const char server_default[] = "http://127.0.0.1:8072";

/* -- the file -------------------------------------------------------------------------------- */

/* What one source says; NULL: nothing. */
enum { SERVER, TOKEN, TOKEN_FILE, CACERT, ACTOR, OUTPUT, VALUES };
struct values {
    char *items[VALUES];
};

static const struct {
    const char *name, *variable;
    bool is_path, is_of_server; /* of_server: only in a section, for no other server gets it */
} rows[VALUES] = {
    [SERVER] = {"server", "NIXIE_SERVER", false, false},
    [TOKEN] = {"token", "NIXIE_TOKEN", false, true},
    [TOKEN_FILE] = {"token-file", "NIXIE_TOKEN_FILE", true, true},
    [CACERT] = {"cacert", "NIXIE_CACERT", true, false},
    [ACTOR] = {"actor", "NIXIE_ACTOR", false, false},
    [OUTPUT] = {"output", "NIXIE_OUTPUT", false, false},
};

static void values_release(struct values *v) {
    for (unsigned i = 0; i < VALUES; i++)
        free(v->items[i]);
}

static char *text_of(struct span s) {
    char *text = mem_alloc(s.n + 1);
    memcpy(text, s.p, s.n);
    text[s.n] = '\0';
    return text;
}

/* ~/x is in the home directory, and a relative path beside the settings file. */
static char *path_of(struct span value, const char *file) {
    const char *home = getenv("HOME");
    bool is_home = value.n > 1 && memcmp(value.p, "~/", 2) == 0 && home != NULL;
    bool is_absolute = value.n > 0 && value.p[0] == '/';
    size_t folder = is_absolute ? 0
                    : is_home   ? strlen(home)
                                : (size_t)(strrchr(file, '/') - file) + 1;
    size_t skip = is_home ? 1 : 0, bytes = folder + value.n - skip + 1;
    char *path = mem_alloc(bytes);
    (void)snprintf(path, bytes, "%.*s%.*s", (int)folder, is_home ? home : file,
                   (int)(value.n - skip), (const char *)value.p + skip);
    return path;
}

static int take_line(const struct cli *cli, const char *file, const struct settings_line *l,
                     bool is_wanted, struct values *v) {
    unsigned i = 0;
    while (i < VALUES && strcmp(rows[i].name, l->name) != 0)
        i++;
    if (i == VALUES)
        return cli_usage_error(cli, "%s:%u: %s is not a client setting", file, l->line, l->name);
    if (l->value.n == 0)
        return cli_usage_error(cli, "%s:%u: %s has no value", file, l->line, l->name);
    if (rows[i].is_of_server && l->section.n == 0)
        return cli_usage_error(cli, "%s:%u: %s belongs in the [section] of a server", file, l->line,
                               l->name);
    if (is_wanted && v->items[i] != NULL)
        return cli_usage_error(cli, "%s:%u: %s is set twice", file, l->line, l->name);
    if (is_wanted)
        v->items[i] = rows[i].is_path ? path_of(l->value, file) : text_of(l->value);
    return -1;
}

/* What stands in a section ("": before the first). */
static int read_section(const struct cli *cli, const char *file, struct span text,
                        struct span section, struct values *ret) {
    struct settings_file f;
    struct settings_line l;
    int code = -1;
    settings_file_init(&f, text);
    while (code < 0 && settings_file_next(&f, &l))
        code = take_line(cli, file, &l, span_equal(l.section, section), ret);
    if (code < 0 && f.trouble != NULL)
        code = cli_usage_error(cli, "%s:%u: the line %s", file, f.line, f.trouble);
    return code;
}

/* The person's file, or NULL. */
static char *find_file(void) {
    const char *folder = getenv("XDG_CONFIG_HOME"), *below = "";
    if (folder == NULL || folder[0] != '/') {
        folder = getenv("HOME");
        below = "/.config";
    }
    if (folder == NULL || folder[0] != '/')
        return NULL;
    size_t bytes = strlen(folder) + sizeof "/.config/nixie/client.conf";
    char *path = mem_alloc(bytes);
    (void)snprintf(path, bytes, "%s%s/nixie/client.conf", folder, below);
    if (access(path, F_OK) == 0)
        return path;
    free(path);
    return NULL;
}

/* -- who says what --------------------------------------------------------------------------- */

static const char *variable(unsigned i) {
    const char *text = getenv(rows[i].variable);
    return text != NULL && text[0] != '\0' ? text : NULL;
}

struct sources {
    struct values top, server; /* of the file */
    bool is_server_first;      /* it was chosen by an option: its section goes before variables */
};

static void settle_one(const struct sources *s, unsigned i, const char **value) {
    const char *of_server = s->server.items[i], *of_variable = variable(i);
    const char *first = s->is_server_first ? of_server : of_variable;
    const char *second = s->is_server_first ? of_variable : of_server;
    if (*value == NULL)
        *value = first != NULL ? first : second != NULL ? second : s->top.items[i];
}

/* -- the server ------------------------------------------------------------------------------ */

static int take_server(struct cli *cli, const char *text) {
    if (strlen(text) > SERVER_BYTES_MAX)
        return cli_usage_error(cli, "the server's URL: longer than %d bytes", SERVER_BYTES_MAX);
    cli->servers = servers_parse(text);
    if (cli->servers == NULL)
        return cli_usage_error(cli,
                               "server %s: must be a URL such as %s, HOST:PORT, or a [section] of "
                               "the settings file; up to %d addresses can be separated by commas",
                               text, server_default, SERVERS_MAX);
    cli->server = cli->servers->urls[0];
    return -1;
}

/* -- the token ------------------------------------------------------------------------------- */

/* `from`: what gave the text, for a message. */
static int take_token(struct cli *cli, const char *from, struct span text) {
    struct span token;
    const char *trouble = setting_token(text, &token);
    if (trouble != NULL)
        return cli_usage_error(cli, "%s: the token %s", from, trouble);
    cli->token = cli->own_token = text_of(token);
    return -1;
}

static int read_token(struct cli *cli, const char *path) {
    struct buf text;
    buf_init(&text, TOKEN_FILE_BYTES_MAX + 1);
    int code = input_read_file(cli, path, TOKEN_FILE_BYTES_MAX, &text);
    code = code >= 0 ? CLI_USAGE : take_token(cli, path, buf_span(&text));
    cli->own_token_file = mem_strdup(path);
    buf_release(&text);
    return code;
}

char *client_reread_token(const struct cli *cli) {
    struct stat st;
    if (cli->own_token_file == NULL || stat(cli->own_token_file, &st) != 0 || !S_ISREG(st.st_mode))
        return NULL;
    struct buf text;
    struct span token;
    buf_init(&text, TOKEN_FILE_BYTES_MAX + 1);
    bool is_valid = input_read_file(cli, cli->own_token_file, TOKEN_FILE_BYTES_MAX, &text) < 0 &&
                    setting_token(buf_span(&text), &token) == NULL;
    char *copy = is_valid ? text_of(token) : NULL;
    buf_release(&text);
    return copy;
}

/* Of each source the token goes before the file of one. */
static int settle_token(struct cli *cli, const struct sources *s) {
    const char *section = "the server's token in the settings file";
    if (cli->token != NULL)
        return take_token(cli, "--token", span_str(cli->token));
    if (cli->token_file != NULL)
        return read_token(cli, cli->token_file);
    for (unsigned i = 0; i < 2; i++) {
        bool is_of_server = (i == 0) == s->is_server_first;
        const char *token = is_of_server ? s->server.items[TOKEN] : variable(TOKEN);
        const char *path = is_of_server ? s->server.items[TOKEN_FILE] : variable(TOKEN_FILE);
        if (token != NULL)
            return take_token(cli, is_of_server ? section : rows[TOKEN].variable, span_str(token));
        if (path != NULL)
            return read_token(cli, path);
    }
    return -1;
}

/* -- the rest -------------------------------------------------------------------------------- */

/* The name goes into a header of HTTP. */
static int check_actor(const struct cli *cli) {
    for (const char *p = cli->actor; *p != '\0'; p++) {
        if ((*p > 0 && *p < 0x20) || *p == 0x7f)
            return cli_usage_error(cli, "the actor's name contains a control character");
    }
    return input_check_text(cli, "the actor's name", cli->actor, LIMIT_ACTOR);
}

static int settle_actor(struct cli *cli, const struct sources *s) {
    settle_one(s, ACTOR, &cli->actor);
    if (cli->actor != NULL) {
        cli->actor = cli->own_actor = mem_strdup(cli->actor);
        return check_actor(cli);
    }
    char text[4096];
    struct passwd user, *found = NULL;
    if (getpwuid_r(geteuid(), &user, text, sizeof text, &found) == 0 && found != NULL)
        cli->actor = cli->own_actor = mem_strdup(user.pw_name);
    return -1;
}

static int settle_format(struct cli *cli, const struct sources *s) {
    const char *name = cli->format_name, *from = name != NULL ? "-o" : "output";
    settle_one(s, OUTPUT, &name);
    if (name == NULL)
        cli->format = isatty(STDOUT_FILENO) ? FORMAT_TABLE : FORMAT_NDJSON;
    else if (strcmp(name, "table") == 0)
        cli->format = FORMAT_TABLE;
    else if (strcmp(name, "json") == 0)
        cli->format = FORMAT_JSON;
    else if (strcmp(name, "ndjson") == 0)
        cli->format = FORMAT_NDJSON;
    else
        return cli_usage_error(cli, "%s %s: must be table, json or ndjson", from, name);
    return -1;
}

static int settle_cacert(struct cli *cli, const struct sources *s) {
    settle_one(s, CACERT, &cli->cacert);
    if (cli->cacert != NULL)
        cli->cacert = cli->own_cacert = mem_strdup(cli->cacert);
    return -1;
}

/* -- all of it ------------------------------------------------------------------------------- */

static int read_file(struct cli *cli, const char *file, struct sources *s, const char **server) {
    struct buf text;
    buf_init(&text, SETTINGS_FILE_BYTES_MAX + 1);
    int code = input_read_file(cli, file, SETTINGS_FILE_BYTES_MAX, &text);
    if (code < 0)
        code = read_section(cli, file, buf_span(&text), span_str(""), &s->top);
    if (*server == NULL)
        *server = s->top.items[SERVER];
    if (code < 0 && *server != NULL && **server != '\0')
        code = read_section(cli, file, buf_span(&text), span_str(*server), &s->server);
    buf_release(&text);
    return code;
}

/* Under `nixie try`. Any other token, and the certificates, belong to the real server. */
static int settle_trial(struct cli *cli, const char *server) {
    const struct sources none = {0};
    cli->token = cli->token_file = cli->cacert = NULL;
    const char *token = getenv(CLIENT_TRY_TOKEN_VARIABLE);
    int code = settle_format(cli, &none);
    if (code < 0)
        code = take_server(cli, server);
    if (code < 0 && token != NULL)
        code = take_token(cli, CLIENT_TRY_TOKEN_VARIABLE, span_str(token));
    return code < 0 ? settle_actor(cli, &none) : code;
}

int client_settle(struct cli *cli) {
    const char *trial = getenv(CLIENT_TRY_VARIABLE);
    if (trial != NULL && trial[0] != '\0')
        return settle_trial(cli, trial);
    cli->given_server = cli->server;
    cli->given_token_file = cli->token_file;
    cli->given_cacert = cli->cacert;
    struct sources s = {.is_server_first = cli->server != NULL};
    const char *server = cli->server != NULL ? cli->server : variable(SERVER);
    char *file = find_file();
    int code = file != NULL ? read_file(cli, file, &s, &server) : -1;
    if (s.server.items[SERVER] != NULL)
        server = s.server.items[SERVER];
    if (code < 0)
        code = settle_format(cli, &s);
    if (code < 0)
        code = take_server(cli, server != NULL ? server : server_default);
    if (code < 0)
        code = settle_cacert(cli, &s);
    if (code < 0)
        code = settle_token(cli, &s);
    if (code < 0)
        code = settle_actor(cli, &s);
    values_release(&s.top);
    values_release(&s.server);
    free(file);
    return code;
}

void client_settings_release(struct cli *cli) {
    servers_free(cli->servers);
    free(cli->own_token);
    free(cli->own_token_file);
    free(cli->own_actor);
    free(cli->own_cacert);
}
