/* `nixie init`: sets up a server with the recommended configuration.
 *
 * I1 Everything that was given is validated before the first file is written.
 * I2 nixie.conf is written last. If an earlier step fails, the new files are removed.
 * I3 An existing nixie.conf is never changed, and the data directory beside it is never initialized: an empty one may be a missing
 *    mount. The exception is the package's unedited file, as long as its server has never run.
 * I4 With --cluster, it succeeds only if the installation cannot start as a single server. It does not contact Kafka. */
#include "app/alert_settings.h"
#include "app/init/files.h"
#include "app/init/join.h"
#include "app/init/lines.h"
#include "app/init/next_steps.h"
#include "app/init/system.h"
#include "app/preflight.h"
#include "app/reload.h"
#include "app/removed_settings.h"
#include "app/serve.h"
#include "app/switchover.h"
#include "base/help_text.h"
#include "base/long_option.h"
#include "base/random_text.h"
#include "base/setting.h"
#include "net/tls.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct init {
    const char *directory, *host, *tls_cert, *tls_key; /* as given, or NULL */
    const char *token_file, *kafka_properties;         /* likewise */
    char *receivers[RECEIVER_ROLES];                   /* own the texts in `setup` */
    bool asks_for_help;
    struct setup setup;
    struct system system;
    bool is_new;             /* this run writes nixie.conf */
    bool needs_token;        /* the server is to use the file `token`, which may be missing */
    bool is_token_generated; /* by this run */
    struct buf token;        /* for a missing file `token` */
    struct buf existing;     /* nixie.conf */
    struct buf lines;        /* the new file, or what the existing one lacks */
    struct changes changes;
};

/* -- arguments ------------------------------------------------------------------------------- */

static void print_help(void) {
    help_printf(
        "usage: nixie init DIR [options]\n"
        "       nixie init --system [options]\n\n"
        "Sets up a server with the recommended configuration: protected queues, alerts, and\n"
        "a token that every client needs. Writes nixie.conf, token and data/ in DIR, and prints the\n"
        "commands that start the server and a first worker.\n\n"
        "If nixie.conf exists, it changes no existing file, and lists the recommended lines that are\n"
        "missing. Run it again after an upgrade.\n\n"
        "options:\n"
        "  --pager RECEIVER         where pages go, such as pagerduty:KEY\n"
        "  --chat RECEIVER          where warnings go, such as slack:URL, teams:URL or json:URL\n"
        "  --heartbeat URL          a service that alerts you when the server stops calling it\n"
        "  --tls-cert FILE          PEM certificate chain; the server then accepts other machines\n"
        "  --tls-key FILE           its private key\n"
        "  --host NAME              the server's host name (default: the certificate's first); a node with a certificate needs its own\n"
        "  --cluster URL            set up a node of the cluster kafka://HOST:PORT,HOST:PORT/TOPIC\n"
        "  --node NAME              the node's unique name\n"
        "  --token-file FILE        the cluster's token (default: a new one, for the first node)\n"
        "  --kafka-properties FILE  librdkafka properties, if Kafka requires authentication\n"
        "  --system                 use /etc/nixie and /var/lib/nixie; install the user nixie, the program and its systemd units; "
        "start the service and an hourly backup\n\n"
        "exit status: 0 success; 1 a file could not be written, or the service did not start;\n"
        "2 wrong usage or invalid input\n\n"
        "examples:\n"
        "  nixie init /srv/nixie --pager pagerduty:KEY --chat slack:URL\n"
        "  nixie init --system --tls-cert cert.pem --tls-key key.pem\n"
        "  nixie init /srv/a --cluster kafka://b1:9092/nixie --node a --token-file token\n");
}

static bool check_node_arguments(const struct init *n) {
    const struct setup *s = &n->setup;
    if (!join_check_options(s->cluster, s->node, n->kafka_properties))
        return false;
    if (s->cluster == NULL)
        return (n->token_file == NULL || init_fail("--token-file needs --cluster")) &&
               (n->kafka_properties == NULL || init_fail("--kafka-properties needs --cluster"));
    return n->tls_cert == NULL || n->host != NULL ||
           init_fail(
               "the certificate is the same on all nodes: give this node's own name with --host");
}

static bool read_arguments(struct init *n, int argc, char **argv) {
    enum { FIRST_TEXT = 256 };
    const char **const texts[] = {&n->setup.pager,     &n->setup.chat, &n->tls_cert,
                                  &n->tls_key,         &n->host,       &n->setup.heartbeat,
                                  &n->setup.cluster,   &n->setup.node, &n->token_file,
                                  &n->kafka_properties};
    static const struct option options[] = {
        {"pager", required_argument, NULL, FIRST_TEXT},
        {"chat", required_argument, NULL, FIRST_TEXT + 1},
        {"tls-cert", required_argument, NULL, FIRST_TEXT + 2},
        {"tls-key", required_argument, NULL, FIRST_TEXT + 3},
        {"host", required_argument, NULL, FIRST_TEXT + 4},
        {"heartbeat", required_argument, NULL, FIRST_TEXT + 5},
        {"cluster", required_argument, NULL, FIRST_TEXT + 6},
        {"node", required_argument, NULL, FIRST_TEXT + 7},
        {"token-file", required_argument, NULL, FIRST_TEXT + 8},
        {"kafka-properties", required_argument, NULL, FIRST_TEXT + 9},
        {"system", no_argument, NULL, 's'},
        {"help", no_argument, NULL, 'h'},
        {0}};
    opterr = 0;
    for (int found; (found = long_option_next(argc, argv, "h", options)) != -1;) {
        n->asks_for_help |= found == 'h';
        n->setup.is_system |= found == 's';
        if (found == '?') /* what follows = may be a secret */
            return init_fail("%.*s: unknown option or missing value; see nixie init --help",
                             (int)strcspn(argv[optind - 1], "="), argv[optind - 1]);
        if (found < FIRST_TEXT)
            continue;
        const size_t i = (size_t)(found - FIRST_TEXT);
        if (*texts[i] != NULL || optarg[0] == '\0')
            return init_fail("--%s %s", options[i].name,
                             *texts[i] != NULL ? "is given twice" : "is empty");
        if (i < RECEIVER_ROLES) /* they come first, in the order of their roles */
            optarg = n->receivers[i] = option_value_join(argc, argv);
        *texts[i] = optarg;
    }
    n->directory = argv[optind];
    if (n->asks_for_help)
        return true;
    if (argc - optind > 1 || (n->directory == NULL ? !n->setup.is_system : n->directory[0] == '\0'))
        return init_fail("give one directory, or --system; see nixie init --help");
    if ((n->tls_cert == NULL) != (n->tls_key == NULL))
        return init_fail("--tls-cert and --tls-key must be given together");
    if (n->host != NULL && n->tls_cert == NULL)
        return init_fail("--host needs --tls-cert");
    return check_node_arguments(n);
}

/* -- validating ------------------------------------------------------------------------------ */

static bool check_receiver(enum receiver_role role, const char *text) {
    struct trouble t;
    return text == NULL || alert_receiver_check(role, text, &t) ||
           init_fail("--%s: %s", receiver_role_name(role), t.text);
}

static bool check_heartbeat(const char *text) {
    struct trouble t;
    return text == NULL || alert_heartbeat_check(text, &t) || init_fail("--heartbeat: %s", t.text);
}

static bool choose_paths(struct init *n) {
    struct setup *s = &n->setup;
    if (n->directory != NULL && !path_make_absolute(n->directory, s->directory))
        return false;
    for (size_t end = strlen(s->directory); end > 1 && s->directory[end - 1] == '/'; end--)
        s->directory[end - 1] = '\0';
    if (s->is_system) {
        if (!system_inspect(&n->system))
            return false;
        if (n->directory != NULL && strcmp(s->directory, n->system.directory) != 0)
            return init_fail("the service uses %s and " SYSTEM_DATA_DIRECTORY
                             ": omit the directory, and mount your volume at the latter",
                             n->system.directory);
        snprintf(s->directory, sizeof s->directory, "%s", n->system.directory);
        snprintf(s->data, sizeof s->data, "%s", SYSTEM_DATA_DIRECTORY);
    }
    return path_join(s->directory, "nixie.conf", s->config) &&
           path_join(s->directory, "token", s->token) &&
           (s->is_system || path_join(s->directory, "data", s->data));
}

static bool is_host_name(const char *text) {
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
    return text[0] != '\0' && text[strspn(text, allowed)] == '\0' &&
           strlen(text) < SETUP_HOST_BYTES;
}

static bool choose_url(struct init *n, const char *cert, const char *key, const char *port) {
    const struct config config = {.tls_cert = cert, .tls_key = key};
    struct tls_context *tls;
    struct trouble t;
    char named[SETUP_HOST_BYTES];
    bool ok = (reload_open_tls(&config, &tls, &t) && preflight_certificate(&config, tls, &t)) ||
              init_fail("%s", t.text);
    if (ok && n->host == NULL)
        ok = (tls_context_first_host(tls, named, sizeof named) && is_host_name(named)) ||
             init_fail("%s names no single host: give the server's name with --host", cert);
    else if (ok)
        ok = (is_host_name(n->host) && tls_context_covers_host(tls, n->host)) ||
             init_fail("--host %s: must be a name or an IPv4 address that the certificate covers",
                       n->host);
    if (ok)
        snprintf(n->setup.url, sizeof n->setup.url, "https://%s:%.5s",
                 n->host != NULL ? n->host : named, port);
    tls_context_free(tls);
    return ok;
}

static bool fail_as_different(const char *copy, const char *original) {
    return init_fail("%s exists, and differs from %s: remove it, or pass it instead", copy,
                     original);
}

static bool is_absent_or_equal(const char *copy, const char *original) {
    struct buf a, b;
    buf_init(&a, SIZE_MAX);
    buf_init(&b, SIZE_MAX);
    const bool ok = !path_exists(copy) ||
                    (path_read(copy, &a) && path_read(original, &b) &&
                     (span_equal(buf_span(&a), buf_span(&b)) || fail_as_different(copy, original)));
    buf_release(&a);
    buf_release(&b);
    return ok;
}

/* Chooses where the server reads a given file. The service gets a copy, because its user and its sandbox could rarely read the
 * original. */
static bool plan_file(const struct setup *s, const char *given, const char *copy_name,
                      char ret[static PATH_MAX]) {
    if (!s->is_system)
        return path_make_absolute(given, ret);
    return path_join(s->directory, copy_name, ret) && is_absent_or_equal(ret, given);
}

static bool plan_tls(struct init *n) {
    struct setup *s = &n->setup;
    return n->tls_cert == NULL || (choose_url(n, n->tls_cert, n->tls_key, "8072") &&
                                   plan_file(s, n->tls_cert, "fullchain.pem", s->tls_cert) &&
                                   plan_file(s, n->tls_key, "privkey.pem", s->tls_key));
}

static bool has_data(const char *path) {
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return false;
    const bool found = directory_has_data(dir) > 0;
    close(dir);
    return found;
}

/* Appends the token as the server reads it. `out` may be NULL. */
static bool read_token(const char *path, struct buf *out) {
    struct buf text;
    struct span token;
    buf_init(&text, SIZE_MAX);
    bool ok = path_read(path, &text);
    const char *error = ok ? setting_token(buf_span(&text), &token) : NULL;
    ok = ok && (error == NULL || init_fail("%s: the token %s", path, error));
    if (ok && out != NULL)
        buf_add_span(out, token);
    buf_release(&text);
    return ok;
}

/* No client can rely on the token that the package generated, because its server has never run. */
static bool has_unused_package_token(const struct init *n) {
    return n->is_new && system_is_package_config(buf_span(&n->existing));
}

static bool plan_given_token(struct init *n) {
    const struct setup *s = &n->setup;
    if (!read_token(n->token_file, &n->token))
        return false;
    if (!n->needs_token || !path_exists(s->token) || has_unused_package_token(n))
        return true;
    struct buf own;
    buf_init(&own, SIZE_MAX);
    const bool ok =
        read_token(s->token, &own) && (span_equal(buf_span(&own), buf_span(&n->token)) ||
                                       fail_as_different(s->token, n->token_file));
    buf_release(&own);
    return ok;
}

static bool plan_new(struct init *n) {
    const struct setup *s = &n->setup;
    if (has_data(s->directory))
        return init_fail("%s is a data directory: move its files to %s first", s->directory,
                         s->data);
    n->needs_token = true;
    return (!path_exists(s->token) || read_token(s->token, NULL)) && lines_write(s, &n->lines);
}

/* Leaves `ret` as it is if the existing file lacks the setting. */
static bool read_setting(const struct init *n, const char *name, char ret[static PATH_MAX]) {
    struct settings_line line;
    const bool is_set = lines_find(buf_span(&n->existing), name, &line) && line.value.n > 0;
    if (is_set)
        snprintf(ret, PATH_MAX, "%.*s", (int)line.value.n, (const char *)line.value.p);
    return is_set;
}

static bool check_syntax(const struct init *n) {
    struct settings_file file;
    struct settings_line line;
    settings_file_init(&file, buf_span(&n->existing));
    while (settings_file_next(&file, &line))
        continue;
    return file.trouble == NULL ||
           init_fail("%s:%u: the line %s", n->setup.config, file.line, file.trouble);
}

static bool check_removed_settings(const struct init *n) {
    for (const struct setting *row = removed_rows; row->name != NULL; row++) {
        struct settings_line line;
        if (!lines_find(buf_span(&n->existing), row->name, &line))
            continue;
        char value[PATH_MAX] = "true";
        struct trouble t;
        (void)read_setting(n, row->name, value);
        if (!removed_setting_check(row, value, &t))
            return init_fail("%s:%u: %s: %s", n->setup.config, line.line, row->name, t.text);
    }
    return true;
}

static bool plan_existing(struct init *n) {
    struct setup *s = &n->setup;
    char token[PATH_MAX];
    if (!check_syntax(n) || !check_removed_settings(n))
        return false;
    n->needs_token = read_setting(n, "token-file", token)
                         ? strcmp(token, s->token) == 0
                         : !lines_find(buf_span(&n->existing), "token", NULL);
    if (!read_setting(n, "data", s->data) && !has_data(s->data))
        s->data[0] = '\0'; /* an option or a variable may name the directory */
    return lines_write_missing(s, buf_span(&n->existing), &n->lines);
}

static bool plan_node_settings(struct init *n) {
    struct setup *s = &n->setup;
    s->node_host = n->host;
    return n->kafka_properties == NULL ||
           plan_file(s, n->kafka_properties, "kafka.properties", s->kafka_properties);
}

/* The service starts at once. If it came to lead on loopback, the clients of all other nodes would fail. */
static bool check_reachable(const struct init *n) {
    return !n->is_new || !n->setup.is_system || n->tls_cert != NULL ||
           init_fail(
               "--system --cluster needs --tls-cert: without a certificate, the node would listen only on loopback, where the other nodes cannot reach it");
}

static bool check_node(struct init *n) {
    return join_check_installation(&n->setup, n->is_new ? NULL : &n->existing) &&
           check_reachable(n) && (n->token_file == NULL || plan_given_token(n));
}

static bool plan(struct init *n) {
    const struct setup *s = &n->setup;
    if (!check_receiver(RECEIVER_PAGER, s->pager) || !check_receiver(RECEIVER_CHAT, s->chat) ||
        !check_heartbeat(s->heartbeat) || !choose_paths(n) || !plan_tls(n))
        return false;
    if (s->cluster != NULL && !plan_node_settings(n))
        return false;
    const bool has_config = path_exists(s->config);
    if (has_config && !path_read(s->config, &n->existing))
        return false;
    n->is_new = !has_config || (s->is_system && system_is_default_config(buf_span(&n->existing)) &&
                                !has_data(s->data));
    return (n->is_new ? plan_new(n) : plan_existing(n)) && (s->cluster == NULL || check_node(n));
}

/* -- writing --------------------------------------------------------------------------------- */

/* The service's user can read its settings, but not change them. */
static struct file_access secret_access(const struct init *n) {
    return n->setup.is_system ? (struct file_access){.mode = 0640, .gid = n->system.gid}
                              : FILE_ACCESS(0600);
}

static bool add_token(struct init *n) {
    if (path_exists(n->setup.token) && !(n->token_file != NULL && has_unused_package_token(n)))
        return true;
    n->is_token_generated = n->token_file == NULL;
    if (n->is_token_generated) {
        char digits[48];
        if (!random_hex(digits, sizeof digits))
            return init_fail("cannot generate a token: %s", strerror(errno));
        buf_add(&n->token, digits, sizeof digits);
    }
    buf_add_byte(&n->token, '\n');
    return changes_put_file(&n->changes, n->setup.token, buf_span(&n->token), secret_access(n));
}

static bool copy_secret(struct init *n, const char *from, const char *to) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    const bool ok =
        from == NULL || (path_read(from, &text) &&
                         changes_add_file(&n->changes, to, buf_span(&text), secret_access(n)) &&
                         (!n->is_new || path_set_access(to, secret_access(n))));
    buf_release(&text);
    return ok;
}

static bool add_data_directory(struct init *n) {
    const struct setup *s = &n->setup;
    struct file_access access = FILE_ACCESS(0700);
    if (s->is_system)
        access = (struct file_access){.mode = 0750, .uid = n->system.uid, .gid = n->system.gid};
    char marker[PATH_MAX];
    if (!changes_add_directory(&n->changes, s->data, access) ||
        !path_join(s->data, DATA_INITIALIZED_FILE, marker))
        return false;
    access.mode = 0600;
    return has_data(s->data) || changes_add_file(&n->changes, marker, span_str(""), access);
}

/* The backup reaches the server as the existing file says, or as it will once the missing lines are added. */
static bool add_backup_settings(struct init *n) {
    char path[PATH_MAX], address[PATH_MAX] = "127.0.0.1:8072";
    if (!path_join(n->setup.directory, "backup.conf", path))
        return false;
    if (path_exists(path))
        return true;
    struct init client = {.host = n->host, .setup = n->setup};
    struct setup *s = &client.setup;
    (void)read_setting(n, "token-file", s->token);
    const bool has_address = read_setting(n, "http", address) && strchr(address, ':') != NULL;
    const char *port = has_address ? strrchr(address, ':') + 1 : "8072";
    if (read_setting(n, "tls-cert", s->tls_cert) && read_setting(n, "tls-key", s->tls_key)) {
        if (!choose_url(&client, s->tls_cert, s->tls_key, port))
            return false;
    } else if (has_address && s->url[0] == '\0') {
        snprintf(s->url, sizeof s->url, "http://%.*s", SETUP_HOST_BYTES, address);
    }
    return system_add_backup_settings(s, &n->changes);
}

static bool write_system_files(struct init *n) {
    const struct setup *s = &n->setup;
    if (!system_install(&n->system, &n->changes))
        return false;
    const struct file_access access = {.mode = 0750, .gid = n->system.gid};
    return changes_add_directory(&n->changes, s->directory, access) &&
           (!n->is_new ||
            (path_set_access(s->directory, access) &&
             (!path_exists(s->token) || path_set_access(s->token, secret_access(n))))) &&
           copy_secret(n, n->tls_cert, s->tls_cert) && copy_secret(n, n->tls_key, s->tls_key) &&
           copy_secret(n, n->kafka_properties, s->kafka_properties) && add_backup_settings(n) &&
           system_reload();
}

static bool write_files(struct init *n) {
    const struct setup *s = &n->setup;
    if (!(s->is_system ? write_system_files(n)
                       : changes_add_directory(&n->changes, s->directory, FILE_ACCESS(0700))) ||
        (n->needs_token && !add_token(n)))
        return false;
    return !n->is_new ||
           (add_data_directory(n) &&
            changes_put_file(&n->changes, s->config, buf_span(&n->lines), secret_access(n)));
}

static void print_empty_data(const struct setup *s) {
    const struct config config = {.data = s->data, .requires_data = s->data[0] != '\0'};
    struct trouble t;
    if (!preflight_required_data(&config, &t))
        printf(
            "\nThe data directory was not initialized, because its volume may be missing. With require-data, the server will say:\n%s\n",
            t.text);
}

static void print_token_note(const struct init *n) {
    if (n->setup.cluster != NULL &&
        (n->is_token_generated || (n->token_file == NULL && has_unused_package_token(n))))
        printf(
            "\nAll nodes need the same token, and %s is a new one. Pass a copy to the other\n"
            "nodes with --token-file. If the cluster already has a token, put that into this file instead.\n",
            n->setup.token);
    if (n->token_file != NULL && !n->needs_token)
        printf("\n--token-file was not applied: %s has its own setting for the token.\n",
               n->setup.config);
}

static int run(struct init *n, const char *program) {
    const struct setup *s = &n->setup;
    if (!plan(n))
        return 2;
    if (!write_files(n)) {
        changes_undo(&n->changes);
        return 1;
    }
    for (size_t i = 0; i < n->changes.count; i++)
        printf("Created %s\n", n->changes.paths[i]);
    if (s->is_system)
        program = path_exists("/usr/bin/nixie") ? "nixie" : n->system.program;
    if (!n->is_new) {
        next_steps_print_existing(s, program, buf_span(&n->existing), buf_span(&n->lines));
        print_token_note(n);
        print_empty_data(s);
        return 0;
    }
    if (n->existing.n > 0)
        printf("Replaced the package's unedited %s\n", s->config);
    print_token_note(n);
    if (s->is_system && !system_start())
        return 1;
    next_steps_print_new(s, program);
    return 0;
}

static int run_with_arguments(struct init *n, int argc, char **argv) {
    char program[PATH_MAX];
    if (!read_arguments(n, argc - 1, argv + 1))
        return 2;
    if (n->asks_for_help) {
        print_help();
        return 0;
    }
    const bool is_path = strchr(argv[0], '/') != NULL;
    if (is_path && !path_make_absolute(argv[0], program))
        return 1;
    return run(n, is_path ? program : argv[0]);
}

int init_main(int argc, char **argv) {
    struct init n = {.token.max = SIZE_MAX, .existing.max = SIZE_MAX, .lines.max = SIZE_MAX};
    const int status = run_with_arguments(&n, argc, argv);
    for (enum receiver_role role = 0; role < RECEIVER_ROLES; role++)
        free(n.receivers[role]);
    buf_release(&n.token);
    buf_release(&n.existing);
    buf_release(&n.lines);
    changes_release(&n.changes);
    return status;
}
