#include "app/init/system.h"

#include "app/init/dist_files.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <pwd.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define OWN_PROGRAM "/proc/self/exe"
/* The paths in the embedded units. */
#define DEFAULT_PROGRAM "/usr/local/bin/nixie"
#define DEFAULT_DIRECTORY "/etc/nixie"
/* Unpacking a later archive updates the units there. */
#define UNIT_DIRECTORY "/usr/local/lib/systemd/system"
/* On RHEL, sudo does not search /usr/local/bin. */
#define PROGRAM_LINK "/usr/bin/nixie"

static const char *dist_file_text(const char *name) {
    const struct dist_file *f = dist_files;
    while (f->name != NULL && strcmp(f->name, name) != 0)
        f++;
    assert(f->name != NULL);
    return f->text;
}

/* debian/nixie.postinst activates two lines of the plain file. */
bool system_is_package_config(struct span text) {
    struct buf expected;
    buf_init(&expected, SIZE_MAX);
    for (const char *p = dist_file_text("nixie.conf"); *p != '\0'; p++) {
        buf_add_byte(&expected, (uint8_t)*p);
        if (span_starts_with(span_str(p), "\n#require-data ") ||
            span_starts_with(span_str(p), "\n#token-file "))
            p++;
    }
    const bool is_equal = span_equal(text, buf_span(&expected));
    buf_release(&expected);
    return is_equal;
}

bool system_is_default_config(struct span text) {
    return span_equal_str(text, dist_file_text("nixie.conf")) || system_is_package_config(text);
}

/* `words` ends with NULL. */
static bool run(const char *const words[]) {
    char *argv[8] = {0};
    for (size_t i = 0; words[i] != NULL; i++)
        argv[i] = mem_strdup(words[i]);
    pid_t pid;
    int status = 0;
    fflush(stdout);
    const int e = posix_spawnp(&pid, argv[0], NULL, NULL, argv, environ);
    for (size_t i = 0; argv[i] != NULL; i++)
        free(argv[i]);
    if (e != 0)
        return init_fail("cannot run %s: %s", words[0], strerror(e));
    return (waitpid(pid, &status, 0) == pid && status == 0) ||
           init_fail("%s %s failed", words[0], words[1]);
}
#define RUN(...) run((const char *const[]){__VA_ARGS__, NULL})

/* -- inspecting ------------------------------------------------------------------------------ */

static bool find_unit(const char *name, char ret_path[static PATH_MAX]) {
    static const char *const directories[] = {"/etc/systemd/system", UNIT_DIRECTORY,
                                              "/lib/systemd/system", "/usr/lib/systemd/system"};
    for (size_t i = 0; i < sizeof directories / sizeof *directories; i++) {
        if (path_join(directories[i], name, ret_path) && path_exists(ret_path))
            return true;
    }
    return false;
}

static bool parse_unit(const char *text, struct system *ret) {
    _Static_assert(PATH_MAX == 4096, "the widths in the format");
    const char *start = strstr(text, "\nExecStart=");
    if (start == NULL ||
        sscanf(start, " ExecStart=%4095s serve --config %4095s", ret->program, ret->directory) !=
            2 ||
        ret->program[0] != '/' || !span_ends_with(span_str(ret->directory), "/nixie.conf"))
        return false;
    *strrchr(ret->directory, '/') = '\0';
    return true;
}

static bool read_unit(struct system *ret) {
    char path[PATH_MAX];
    if (!find_unit("nixie.service", path))
        return parse_unit(dist_file_text("nixie.service"), ret);
    struct buf text;
    buf_init(&text, SIZE_MAX);
    bool ok = path_read(path, &text);
    buf_add_byte(&text, '\0');
    ok =
        ok &&
        (parse_unit((const char *)text.p, ret) ||
         init_fail(
             "%s does not run `PROGRAM serve --config DIR/nixie.conf`: remove it, or run `nixie init DIR` without --system",
             path));
    buf_release(&text);
    return ok;
}

/* Another release might refuse the settings that this one writes. */
static bool is_own_program(const char *path) {
    struct buf own, other;
    buf_init(&own, SIZE_MAX);
    buf_init(&other, SIZE_MAX);
    const bool ok =
        path_read(OWN_PROGRAM, &own) && path_read(path, &other) &&
        (span_equal(buf_span(&own), buf_span(&other)) ||
         init_fail(
             "the service runs %s, which differs from this program: upgrade that one, and run its `init`",
             path));
    buf_release(&own);
    buf_release(&other);
    return ok;
}

bool system_inspect(struct system *ret) {
    if (geteuid() != 0)
        return init_fail("--system needs root");
    if (!path_exists("/run/systemd/system"))
        return init_fail("--system needs a running systemd; without one, use `nixie init DIR`");
    return read_unit(ret) && (!path_exists(ret->program) || is_own_program(ret->program));
}

/* -- installing ------------------------------------------------------------------------------ */

/* Reads the file, because the static program cannot load the system's name services. */
static bool find_user(struct system *system) {
    FILE *users = fopen("/etc/passwd", "re");
    if (users == NULL)
        return false;
    const struct passwd *user;
    while ((user = fgetpwent(users)) != NULL && strcmp(user->pw_name, "nixie") != 0)
        continue;
    if (user != NULL) {
        system->uid = user->pw_uid;
        system->gid = user->pw_gid;
    }
    fclose(users);
    return user != NULL;
}

static bool install_user(struct system *system) {
    if (find_user(system))
        return true;
    char *line = mem_strdup(dist_file_text("nixie.sysusers"));
    line[strcspn(line, "\n")] = '\0';
    const bool ok = RUN("systemd-sysusers", "--inline", line) &&
                    (find_user(system) || init_fail("the user nixie is not in /etc/passwd"));
    free(line);
    return ok;
}

static bool install_program(const struct system *system, struct changes *c) {
    struct buf own;
    buf_init(&own, SIZE_MAX);
    const bool ok = path_exists(system->program) ||
                    (path_read(OWN_PROGRAM, &own) &&
                     changes_add_file(c, system->program, buf_span(&own), FILE_ACCESS(0755)));
    buf_release(&own);
    if (ok && symlink(system->program, PROGRAM_LINK) == 0) /* optional: /usr may be read-only */
        changes_record(c, PROGRAM_LINK);
    return ok;
}

static void adapt_unit(const char *text, const struct system *system, struct buf *out) {
    while (*text != '\0') {
        if (span_starts_with(span_str(text), DEFAULT_PROGRAM)) {
            buf_add_str(out, system->program);
            text += strlen(DEFAULT_PROGRAM);
        } else if (span_starts_with(span_str(text), DEFAULT_DIRECTORY)) {
            buf_add_str(out, system->directory);
            text += strlen(DEFAULT_DIRECTORY);
        } else {
            buf_add_byte(out, (uint8_t)*text++);
        }
    }
}

static bool install_unit(const struct dist_file *f, const struct system *system,
                         struct changes *c) {
    char path[PATH_MAX];
    if (find_unit(f->name, path))
        return true;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    adapt_unit(f->text, system, &text);
    const bool ok = path_join(UNIT_DIRECTORY, f->name, path) &&
                    changes_add_file(c, path, buf_span(&text), FILE_ACCESS(0644));
    buf_release(&text);
    return ok;
}

bool system_install(struct system *system, struct changes *c) {
    bool ok = install_user(system) && install_program(system, c);
    for (const struct dist_file *f = dist_files; ok && f->name != NULL; f++) {
        if (span_ends_with(span_str(f->name), ".service") ||
            span_ends_with(span_str(f->name), ".timer"))
            ok = install_unit(f, system, c);
    }
    return ok;
}

static void add_variable(const char *name, const char *value, struct buf *out) {
    if (value[0] != '\0')
        buf_printf(out, "%s=%s\n", name, value);
}

bool system_add_backup_settings(const struct setup *s, struct changes *c) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add_str(
        &text,
        "# The environment of nixie-backup.service, which backs up the server every hour.\n");
    add_variable("NIXIE_SERVER", s->url, &text);
    add_variable("NIXIE_CACERT", s->tls_cert, &text);
    add_variable("NIXIE_TOKEN_FILE", s->token, &text);
    buf_printf(
        &text,
        "\n# The backup stays on this machine until you set UPLOAD to a shell command, and add the variables\n"
        "# that it needs. A backup then counts only if that command succeeds.\n"
        "#UPLOAD='restic backup " SYSTEM_BACKUP_DIRECTORY " %s'\n",
        s->directory);
    char path[PATH_MAX];
    const bool ok = path_join(s->directory, "backup.conf", path) &&
                    changes_add_file(c, path, buf_span(&text), FILE_ACCESS(0600));
    buf_release(&text);
    return ok;
}

bool system_reload(void) {
    return RUN("systemctl", "daemon-reload");
}

bool system_start(void) {
    return (RUN("systemctl", "enable", "--quiet", "nixie.service", "nixie-backup.timer") &&
            RUN("systemctl", "restart", "nixie.service", "nixie-backup.timer")) ||
           init_fail(
               "the files are complete, but the service does not run: see `journalctl -u nixie`, and then run "
               "`systemctl enable --now nixie nixie-backup.timer`");
}
