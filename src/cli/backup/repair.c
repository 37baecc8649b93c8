/* nixie repair: gives the messages that a server has set aside as damaged their content back from a backup. */
#include "backup/generations.h"
#include "backup/record_search.h"
#include "cli/commands/commands.h"
#include "cli/remote.h"

#include "base/mem.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* The server's reply to GET /repair. */
struct damage {
    struct json *reply;
    const struct json *messages;
    uint64_t log_id;
};

/* Replaces `d`. Like the functions below, it returns -1, or an exit code after printing the error. */
static int list_damage(struct cli *cli, struct damage *d) {
    json_free(d->reply);
    *d = (struct damage){0};
    remote_begin(cli->remote);
    buf_add_str(&cli->remote->path, "/repair");
    const int code = remote_take(cli->remote, "GET", NULL, &d->reply);
    if (code >= 0)
        return code;
    d->messages = json_get(d->reply, "messages");
    if (json_is(d->messages, JSON_ARRAY) &&
        backup_id_parse(reply_text(d->reply, "log_id"), &d->log_id))
        return -1;
    cli_error(cli, "the reply of %s does not list damaged messages", cli->server);
    return CLI_FAILED;
}

/* A record that is too large for a request must not hold up the others. */
static int send_record(struct cli *cli, uint64_t log_id, struct span record) {
    struct remote *r = cli->remote;
    struct json_writer w;
    if (record.n == 0 || record.n > REMOTE_BODY_MAX / 4 * 3 - 1024)
        return -1;
    remote_begin(r);
    buf_add_str(&r->path, "/repair");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    backup_id_put(&w, "log_id", log_id);
    json_name(&w, "record");
    json_put_base64(&w, record);
    json_end(&w, '}');
    const int code = remote_call(r, "POST", NULL);
    return r->status == 413 ? -1 : code;
}

static int repair_from(struct cli *cli, const char *path, struct damage *d) {
    const size_t count = json_count(d->messages);
    struct wanted_record *wanted = mem_alloc(count * sizeof *wanted);
    for (size_t i = 0; i < count; i++) {
        const struct json *m = json_at(d->messages, i);
        const int64_t payload = reply_number(m, "shared_payload", 0);
        wanted[i] = (struct wanted_record){
            .key = (uint64_t)(payload > 0 ? payload : reply_number(m, "id", 0)),
            .is_payload = payload > 0,
            .record.max = SIZE_MAX};
    }
    struct backup manifest;
    const char *error = record_search(path, wanted, count, &manifest);
    int code = error != NULL ? CLI_FAILED : -1;
    if (error == NULL && manifest.log_id != d->log_id) {
        error = "is not a backup of this server's log";
        code = CLI_CONFLICT;
    }
    if (error != NULL)
        cli_error(cli, "%s: %s", path, error);
    for (size_t i = 0; i < count; i++) {
        if (code < 0)
            code = send_record(cli, manifest.log_id, buf_span(&wanted[i].record));
        buf_release(&wanted[i].record);
    }
    free(wanted);
    return code < 0 ? list_damage(cli, d) : code;
}

/* A backup that was made after compaction lacks the content too, so older generations are searched next. */
static int repair_from_generations(struct cli *cli, const char *path, struct damage *d) {
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) /* an archive */
        return -1;
    struct generations g;
    int code = -1;
    for (size_t i = generations_load(&g, dir) == 0 ? g.count : 0;
         i > 0 && code < 0 && json_count(d->messages) > 0; i--) {
        char folder[PATH_MAX];
        snprintf(folder, sizeof folder, "%s/%s", path, g.items[i - 1].name);
        code = repair_from(cli, folder, d);
    }
    generations_release(&g);
    close(dir);
    return code;
}

static int report(const struct cli *cli, const struct damage *d, size_t before) {
    const size_t left = json_count(d->messages), repaired = before > left ? before - left : 0;
    for (size_t i = 0; i < left; i++)
        cli_error(cli, "message %" PRId64 " was not repaired",
                  reply_number(json_at(d->messages, i), "id", 0));
    if (before == 0)
        cli_note(cli, "no message lacks its content");
    else
        cli_note(cli, "%zu of %zu messages repaired%s", repaired, before,
                 repaired > 0 ? "; they stay dead letters until you redrive them" : "");
    return left == 0 ? CLI_DONE : repaired > 0 ? CLI_PARTLY : CLI_FAILED;
}

static int run(struct cli *cli, char **args) {
    struct damage d = {0};
    int code = list_damage(cli, &d);
    const size_t before = code < 0 ? json_count(d.messages) : 0;
    if (before > 0)
        code = repair_from(cli, args[0], &d);
    if (code < 0)
        code = repair_from_generations(cli, args[0], &d);
    if (code < 0)
        code = report(cli, &d, before);
    json_free(d.reply);
    return code;
}

const struct command repair_command = {
    .name = "repair",
    .summary = "Recover the content of damaged messages from a backup",
    .usage = "BACKUP|- [options]",
    .help =
        "Searches a backup for the messages that the server has set aside because it cannot read them, and sends it\n"
        "their content. They stay dead letters until you redrive them. BACKUP is a folder, with its generations,\n"
        "or an archive; - reads an archive from standard input. For a server that does not start, use\n"
        "nixie log repair.\n",
    .examples = "  nixie repair /backup/nixie\n"
                "  zstd -dc nixie.tar.zst | nixie repair -\n",
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
