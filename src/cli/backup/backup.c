/* nixie backup: copies and verifies the log of a running server. */
#include "cli/backup/folder.h"
#include "cli/backup/targets.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/when.h"

#include "base/clock.h"

#include <inttypes.h>
#include <string.h>

enum { MEGABYTE = 1000 * 1000, KEEP_MAX = 10000 };

static void add_megabytes(uint64_t bytes, struct buf *out) {
    buf_printf(out, "%" PRIu64 ".%" PRIu64 " MB", bytes / MEGABYTE, bytes / (MEGABYTE / 10) % 10);
}

static void print_summary(const struct source *s, const char *target) {
    char at[TIME_TEXT_SIZE];
    struct buf text;
    time_format(s->log.at, at);
    buf_init(&text, 256);
    when_add(span_str(at), &text);
    buf_add_str(&text, " (");
    add_megabytes(s->received, &text);
    buf_add_str(&text, " copied, ");
    add_megabytes(backup_bytes(&s->log), &text);
    cli_note(s->cli, "%s: all writes acknowledged before %.*s in all)%s", target, (int)text.n,
             (const char *)text.p, backup_is_verified(&s->log) ? "" : ", not verified");
    buf_release(&text);
}

/* `true` is what the installed service runs until its UPLOAD is set. */
static bool is_upload(const char *command) {
    return command != NULL && strcmp(command, "true") != 0;
}

static int backup_to_folder(struct source *source, const char *path, size_t keep_count,
                            const char *command) {
    struct folder f;
    int code = folder_open(&f, source, path, keep_count);
    f.saves_undo_points = keep_count != 1;
    f.undo_ms = UNDO_PERIOD_MS;
    /* Even with an unusable folder, because any step may fail or hang in every run. */
    if (is_upload(command)) {
        folder_name(&f, source->upload);
        const int announce_code = source_announce_upload(source);
        code = code == -1 ? announce_code : code;
    }
    if (code == -1)
        code = folder_copy(&f);
    if (code == -1 && command != NULL) /* the folder stays locked, so no other run changes it */
        code = backup_run_command(source->cli, command, path);
    if (code == -1)
        code = folder_record(&f);
    source->log = f.previous; /* for the summary */
    folder_close(&f);
    return code;
}

static int64_t keep;
static bool is_list, follows, lists_followers;
static const char *retired;
static struct option_list then_commands;

static const struct option_spec options[] = {
    {.name = "keep",
     .value = "N",
     .number = &keep,
     .min = 1,
     .max = KEEP_MAX,
     .help = "keep the newest N backups as generations, and delete older ones"},
    {.name = "then",
     .value = "COMMAND",
     .list = &then_commands,
     .help =
         "run this shell command after the copy, with the folder in $BACKUP_DIR; the backup succeeds only if it does"},
    {.name = "follow",
     .flag = &follows,
     .help =
         "keep running, and copy new writes twice a second; with --keep, add a generation every hour"},
    {.name = "list",
     .flag = &is_list,
     .help = "list the backups in the folder instead of creating one"},
    {.name = "followers",
     .flag = &lists_followers,
     .help = "list the server's followers and their last successes"},
    {.name = "retire",
     .value = "NAME",
     .text = &retired,
     .help =
         "stop expecting a follower that was removed; with the name upload, stop expecting backups with --then"},
    OPTION_END,
};

static int run(struct cli *cli, char **args) {
    if (then_commands.n > 1)
        return cli_usage_error(cli, "--then is given twice; join the commands with &&");
    const char *then_command = then_commands.n > 0 ? then_commands.items[0] : NULL;
    const int alone = lists_followers + (retired != NULL);
    if (alone > 0 &&
        (alone > 1 || args[0] != NULL || keep > 0 || is_list || follows || then_command != NULL))
        return cli_usage_error(cli, "--followers and --retire take no folder and no other option");
    if (alone > 0)
        return lists_followers ? backup_list_followers(cli) : backup_retire_follower(cli, retired);
    if (args[0] == NULL)
        return cli_usage_error(cli, "too few arguments: DIR is missing");
    bool is_stream = strcmp(args[0], "-") == 0;
    if (is_stream && (keep > 0 || is_list))
        return cli_usage_error(cli, "--keep and --list need a folder");
    if (follows && (is_stream || is_list))
        return cli_usage_error(cli, "--follow needs a folder, and takes no --list");
    if (then_command != NULL && (is_stream || is_list || follows))
        return cli_usage_error(cli, "--then needs a folder, and takes no --list or --follow");
    if (then_command != NULL && then_command[strspn(then_command, " \t\n")] == '\0')
        return cli_usage_error(cli, "--then: the command is empty");
    if (is_list)
        return keep > 0 ? cli_usage_error(cli, "--list takes no --keep")
                        : backup_list(cli, args[0]);
    struct source source;
    source_init(&source, cli);
    int code = is_stream ? backup_to_tar(&source)
               : follows ? backup_follow(&source, args[0], (size_t)keep)
                         : backup_to_folder(&source, args[0], (size_t)keep, then_command);
    if (code < 0)
        print_summary(&source, is_stream ? "standard output" : args[0]);
    source_release(&source);
    return code < 0 ? CLI_DONE : code;
}

const struct command backup_command = {
    .name = "backup",
    .summary = "Create a verified backup of a running server",
    .usage = "DIR|- [options]",
    .help =
        "Exits 0 only if the result can be restored. If a newer server has records that this command cannot replay,\n"
        "it checks only their checksums, warns, and keeps the last verified backup too.\n"
        "Backups into the same folder are incremental, and a failed or interrupted run leaves the previous\n"
        "backup intact. - writes a tar archive to standard output.\n"
        "The folder keeps the state from before each purge or other bulk removal for a day. With --follow --keep N, it\n"
        "does so for N hours. A single run with --keep 1 saves no such state.\n"
        "Once a backup has run with a --then other than `true`, only such backups satisfy the server's backup-interval.\n"
        "--follow waits out outages and a full disk. It stops if its first copy fails, it is refused, or it finds another log.\n"
        "nixie restore creates a data directory from a backup, and nixie export --from extracts one queue.\n",
    .examples = "  nixie backup /backup/nixie --keep 48\n"
                "  nixie backup /backup/nixie --then 'restic backup \"$BACKUP_DIR\"'\n"
                "  nixie backup /backup/nixie --follow --keep 48\n"
                "  nixie backup /backup/nixie --list\n"
                "  nixie backup --followers\n"
                "  nixie backup - > nixie.tar.new && mv nixie.tar.new nixie.tar\n",
    .args_min = 0,
    .args_max = 1,
    .options = options,
    .run = run,
};
