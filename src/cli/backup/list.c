/* nixie backup --list: the generations of a folder, from their manifests. --followers and --retire: the server's list of followers. */
#include "cli/backup/targets.h"

#include "backup/files.h"
#include "backup/generations.h"
#include "base/clock.h"
#include "base/json_member.h"
#include "cli/out.h"
#include "cli/text.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

static const struct column columns[] = {
    {.title = "TIME", .member = "at"},
    {.title = "BYTES", .member = "bytes", .is_right = true},
    {.title = "PATH", .member = "path", .is_name = true},
    {.title = "BEFORE", .member = "before"}, /* only if there is an undo point */
};

static void print_backup(const struct cli *cli, struct out *o, const char *path,
                         const struct backup *b) {
    if (!backup_is_verified(b))
        cli_error(cli, "warning: %s is not verified: its server was newer than the command", path);
    char at[TIME_TEXT_SIZE];
    struct buf text;
    struct json_writer w;
    time_format(b->at, at);
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    member_put_text(&w, "at", span_str(at));
    member_put_number(&w, "at_ms", (uint64_t)b->at);
    member_put_number(&w, "bytes", backup_bytes(b));
    member_put_text(&w, "path", span_str(path));
    if (b->before[0] != '\0')
        member_put_text(&w, "before", span_str(b->before));
    json_name(&w, "verified");
    json_put_bool(&w, backup_is_verified(b));
    json_end(&w, '}');
    struct json *item = json_parse(buf_span(&text), &(struct json_error){0});
    out_item(o, item);
    json_free(item);
    buf_release(&text);
}

static int fail(const struct cli *cli, const char *path, int error) {
    cli_error(cli, "%s: %s", path,
              error == ENOENT || error == EBADMSG ? "has no valid " BACKUP_FILE : strerror(error));
    return CLI_FAILED;
}

/* The folder's own backup comes last, unless it is the newest generation. */
static int print_all(const struct cli *cli, const char *folder, const struct generations *g) {
    struct out o;
    struct backup newest = {0}, current;
    int code = -1;
    bool has_undo_point = false;
    for (size_t i = 0; i < g->count; i++)
        has_undo_point |= generations_manifest(g, i, &current) == 0 && current.before[0] != '\0';
    out_begin(&o, cli, true, columns, sizeof columns / sizeof *columns - !has_undo_point);
    for (size_t i = 0; i < g->count; i++) {
        char path[PATH_MAX + BACKUP_NAME_BYTES];
        (void)snprintf(path, sizeof path, "%s/%s", folder, g->items[i].name);
        int e = generations_manifest(g, i, &newest);
        if (e == -ENOENT && faccessat(g->dir, g->items[i].name, F_OK, 0) != 0)
            continue; /* a running backup has just deleted it */
        if (e < 0)
            code = fail(cli, path, -e);
        else
            print_backup(cli, &o, path, &newest);
    }
    int e = backup_manifest_read(g->dir, BACKUP_FILE, &current);
    if (e < 0)
        code = fail(cli, folder, -e);
    else if (!backup_is_same(&current, &newest))
        print_backup(cli, &o, folder, &current);
    return out_finish_list(&o, code);
}

int backup_list(const struct cli *cli, const char *path) {
    if (!span_is_utf8(span_str(path)))
        return cli_usage_error(cli, "--list: the path must be UTF-8");
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        cli_error(cli, "%s: %s", path, strerror(errno));
        return CLI_FAILED;
    }
    struct generations g;
    int e = generations_load(&g, dir);
    int code = e < 0 ? fail(cli, path, -e) : print_all(cli, path, &g);
    generations_release(&g);
    (void)close(dir);
    return code;
}

int backup_list_followers(const struct cli *cli) {
    static const struct column follower_columns[] = {
        {.title = "FOLLOWER", .member = "name", .is_name = true},
        {.title = "LAST SUCCESS", .member = "last_success_at"},
        {.title = "LAG (S)", .member = "lag_seconds", .is_right = true},
    };
    struct remote *r = cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/backup");
    const int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    const struct json *followers = json_get(r->reply, "followers");
    if (!json_is(followers, JSON_ARRAY)) {
        cli_error(cli, "the server's reply has no list of followers");
        return CLI_FAILED;
    }
    struct out o;
    out_begin(&o, cli, true, OUT_COLUMNS(follower_columns));
    for (size_t i = 0; i < json_count(followers); i++)
        out_item(&o, json_at(followers, i));
    return out_finish_list(&o, -1);
}

int backup_retire_follower(const struct cli *cli, const char *name) {
    struct remote *r = cli->remote;
    if (!follower_name_is_valid(span_str(name)))
        return cli_usage_error(
            cli, "--retire needs a name from nixie backup --followers, or " UPLOAD_RETIRE_NAME);
    remote_begin(r);
    buf_add_str(&r->path, "/backup/followers/");
    text_add_segment(name, &r->path);
    const int code = remote_call(r, "DELETE", NULL);
    if (code >= 0)
        return code;
    cli_note(cli, "%s: retired", name);
    return CLI_DONE;
}
