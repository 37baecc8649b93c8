/* `nixie cluster leave DIR`: converts a stopped node's data directory into a standalone server's. Needs no Kafka. */
#include "app/recover.h"
#include "app/restore_copy.h"
#include "app/serve.h"
#include "app/switchover.h"
#include "backup/bounded_io.h"
#include "base/clock.h"
#include "base/help_text.h"
#include "engine/queues.h"
#include "engine/upkeep.h"
#include "log/log_tail.h"
#include "replica/files.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char help[] =
    "usage: nixie cluster leave DIR [--dry-run]\n\n"
    "Converts the data directory of a stopped node into that of a standalone server. The log is verified\n"
    "and kept in full, including writes after the node's last checkpoint. Kafka is not contacted.\n"
    "Stop all nodes first, and use the one with the highest epoch and then the highest position.\n\n"
    "options:\n"
    "  --dry-run  verify the log and print its epoch and position without converting it\n\n"
    "exit status: 0 success; 1 failure; 2 usage error\n\n"
    "example:\n"
    "  nixie cluster leave /var/lib/nixie\n";

static int fail(const char *path, const char *reason) {
    fprintf(stderr, "nixie cluster leave: %s: %s\n", path, reason);
    return 1;
}

/* Sets the segment size and the end of the log in `config`. Returns NULL or an error message. */
static const char *find_end(struct log_config *config, struct node *saved) {
    int e = files_load(config, saved);
    if (e == -ENOENT)
        return "not the data directory of a cluster node: it has no file replica";
    if (e == -EBADMSG)
        return "the file replica is damaged (see docs/operations/cluster-recovery.md)";
    if (e < 0)
        return strerror(-e);
    if (saved->judge.end % saved->judge.segment_bytes == 0)
        return "the log is incomplete: this node never finished copying it from the topic";
    struct log_tail tail;
    config->segment_bytes = (int64_t)saved->judge.segment_bytes;
    e = log_tail_find(config, saved->judge.end, &tail);
    uint64_t damage_end = 0;
    if (e == 0)
        e = log_tail_find_damage(config, tail.end, &damage_end);
    if (e < 0)
        return strerror(-e);
    if (damage_end > 0)
        return "the end of the log is damaged: use another node, or `nixie log salvage`";
    config->end = tail.end;
    return NULL;
}

/* The cluster may have issued ids and leases after the copy that this directory was restored from. Returns 0 or -errno. */
static int fork_if_restored(const char *path, struct engine *engine, struct log *log) {
    char marker[PATH_MAX + sizeof DATA_RESTORED_NODE_FILE];
    snprintf(marker, sizeof marker, "%s/" DATA_RESTORED_NODE_FILE, path);
    if (access(marker, F_OK) != 0)
        return errno == ENOENT ? 0 : -errno;
    fork_restored_copy(engine, log);
    while (log_batch_take(log)) {
        const enum err e = log_batch_write(log);
        if (e != OK)
            return e == ERR_DISK_FULL ? -ENOSPC : -EIO;
        log_batch_done(log);
    }
    return unlink(marker) == 0 ? 0 : -errno;
}

static int convert(const char *path, const struct log_config *config,
                   const struct judge *checkpoint, bool is_dry_run) {
    struct engine *engine = engine_new((uint64_t)clock_now_ms()); /* seeds a new generation */
    struct log *log = NULL;
    struct log_findings findings;
    struct log_trouble error;
    int status = 0;
    if (recover(engine, config, is_dry_run ? NULL : &log, &findings, &error) != OK) {
        status = fail(path, error.text);
    } else if (!is_dry_run) {
        int e = log_tail_sync(config, checkpoint->end, config->end);
        if (e == 0)
            e = fork_if_restored(path, engine, log);
        if (e == 0)
            e = files_leave(config);
        status = e < 0 ? fail(path, strerror(-e)) : 0;
    }
    if (status == 0)
        printf("%s: epoch %" PRIu64 ", position %" PRIu64 ", %" PRIu64 " messages\n%s", path,
               checkpoint->epoch, config->end, engine_stats(engine).messages,
               is_dry_run ? "" : "The directory no longer belongs to a cluster.\n");
    engine_free(engine);
    log_free(log);
    return status;
}

static int leave(const char *path, bool is_dry_run) {
    struct log_dir *dir;
    int e = log_dir_open_existing(path, &dir);
    if (e < 0)
        return fail(path, strerror(-e));
    struct log_config config = {.io = bounded_io(), .io_ctx = dir};
    struct node saved = {0};
    e = config.io->lock(dir);
    const char *error = e == -EWOULDBLOCK ? "the directory is in use: stop the node first"
                        : e < 0           ? strerror(-e)
                                          : find_end(&config, &saved);
    config.io->unlock(dir); /* log_open takes the lock itself */
    int status =
        error != NULL ? fail(path, error) : convert(path, &config, &saved.judge, is_dry_run);
    node_release(&saved);
    log_dir_free(dir);
    return status;
}

static int usage_error(void) {
    fputs("usage: nixie cluster leave DIR [--dry-run]\n", stderr);
    return 2;
}

int cluster_leave_main(int argc, char **argv) {
    const char *path = NULL;
    bool is_dry_run = false;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            help_printf("%s", help);
            return 0;
        }
        if (strcmp(argv[i], "--dry-run") == 0)
            is_dry_run = true;
        else if (argv[i][0] == '-' || path != NULL)
            return usage_error();
        else
            path = argv[i];
    }
    return path != NULL ? leave(path, is_dry_run) : usage_error();
}
