#include "app/restore_copy.h"

#include "app/switchover.h"
#include "backup/bounded_io.h"
#include "backup/files.h"
#include "base/clock.h"
#include "engine/lineage.h"
#include "engine/upkeep.h"
#include "replica/files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

struct copy {
    int dir;
    const char *path;
    struct staging *to;
    bool has_failed;
};

static bool fail(const struct copy *c, const char *reason) {
    fprintf(stderr, "nixie restore: %s: %s\n", c->path, reason);
    return false;
}

bool is_data_directory(int dir) {
    struct stat st;
    return fstatat(dir, DATA_LOCK_FILE, &st, 0) == 0 && S_ISREG(st.st_mode);
}

static void copy_file(void *ctx, const char *name) {
    struct copy *c = ctx;
    struct stat st;
    if (c->has_failed || !(is_data_file(name) || strcmp(name, DATA_LOCK_FILE) == 0) ||
        strcmp(name, DATA_RESTORED_NODE_FILE) == 0)
        return;
    c->has_failed = fstatat(c->dir, name, &st, 0) != 0
                        ? !fail(c, strerror(errno))
                        : !staging_copy(c->to, c->dir, name, (uint64_t)st.st_size);
}

static bool is_shared(int fd) {
    return flock(fd, LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

static bool copy_files(struct copy *c) {
    const int lock = openat(c->dir, DATA_LOCK_FILE, O_RDONLY | O_CLOEXEC);
    if (lock < 0)
        return fail(c, strerror(errno));
    const bool is_stopped = is_shared(c->dir) && is_shared(lock);
    const int e = is_stopped ? directory_visit(c->dir, copy_file, c) : 0;
    close(lock);
    if (!is_stopped)
        return fail(c, "a server is using this directory; stop it first");
    return e < 0 ? fail(c, strerror(-e)) : !c->has_failed;
}

/* The records must be ones that the release which wrote the copy can read, because a rollback starts that release next. */
void fork_restored_copy(struct engine *engine, struct log *log) {
    const struct log_identity identity = engine_identity(engine);
    const struct audit_entry entry = {.at = clock_now_ms(),
                                      .action = AUDIT_RESTORE,
                                      .actor = span_str("nixie"),
                                      .result =
                                          span_str("restored from a copy of the data directory")};
    engine_attach(engine, log);
    /* The releases whose logs have no id do not know this audit action. */
    engine_fork(engine, &entry,
                (struct fork_options){.backup_at = identity.backup_at,
                                      .omits_audit = identity.log_id == 0});
}

/* A node's log must stay identical to its topic, so `nixie cluster leave` forks it later. */
static bool commit_node(struct staging *to) {
    struct staging_file marker;
    return staging_file_create(to, DATA_RESTORED_NODE_FILE, 0, &marker) &&
           staging_file_close(&marker) && staging_replace(to);
}

enum check_result restore_copy(int dir, const char *path, struct staging *to) {
    struct copy c = {.dir = dir, .path = path, .to = to};
    if (!copy_files(&c))
        return CHECK_UNUSABLE;
    const bool is_node = files_is_node(bounded_io(), to->dir);
    const int64_t begin_us = clock_monotonic_us();
    if (!staging_read_copy(to, path, !is_node))
        return CHECK_UNUSABLE;
    const enum check_result result =
        check_report(to->engine, &to->findings, clock_monotonic_us() - begin_us, NULL);
    if (result == CHECK_UNUSABLE)
        return result;
    if (!is_node)
        fork_restored_copy(to->engine, to->log);
    if (!(is_node ? commit_node(to) : staging_commit(to)))
        return CHECK_UNUSABLE;
    printf(
        "restored to %s: %s\n", to->path,
        is_node
            ? "the node can catch up from its topic; to return the cluster to this state, run this program's `nixie cluster leave`"
            : "a server can start on it");
    return result;
}
