#include "app/switchover.h"

#include "backup/files.h"
#include "base/glob.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define SWITCHOVER_OLD "replacing"

static bool is_numbered(const char *name, const char *prefix) {
    const size_t n = strlen(prefix);
    return strncmp(name, prefix, n) == 0 && strspn(name + n, "0123456789") == 16 &&
           name[n + 16] == '\0';
}

/* src/log/FORMAT.md and src/replica/FORMAT.md list them. */
bool is_data_file(const char *name) {
    static const char *const names[] = {"checkpoint",
                                        "checkpoint.new",
                                        "durable",
                                        "history",
                                        "history.new",
                                        "diagnoses",
                                        "diagnoses.new",
                                        "tail-copy",
                                        "replica",
                                        "replica-next",
                                        "replica-begun",
                                        "replica-discard",
                                        DATA_RESTORED_NODE_FILE,
                                        NULL};
    return is_numbered(name, "segment-") || span_is_one_of(span_str(name), names) ||
           glob_match(span_str("replica-aside-*"), span_str(name));
}

static void note_data(void *has_data, const char *name) {
    *(bool *)has_data |= is_data_file(name);
}

int directory_has_data(int dir) {
    bool has_data = false;
    const int e = directory_visit(dir, note_data, &has_data);
    return e < 0 ? e : has_data;
}

bool switchover_is_pending(int dir) {
    struct stat st;
    return fstatat(dir, DATA_LOCK_FILE, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(st.st_mode);
}

static int result_of(int call) {
    return call < 0 ? -errno : call;
}

static int open_old(int dir) {
    return result_of(openat(dir, SWITCHOVER_OLD, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

/* -- beginning --------------------------------------------------------------------------------- */

struct handover {
    int dir;
    uid_t uid;
    gid_t gid;
    int error;
};

static void hand_over(void *ctx, const char *name) {
    struct handover *h = ctx;
    if (h->error == 0)
        h->error = result_of(fchownat(h->dir, name, h->uid, h->gid, AT_SYMLINK_NOFOLLOW));
}

static int hand_over_all(struct handover h) {
    if (geteuid() != 0)
        return 0;
    hand_over(&h, ".");
    const int e = directory_visit(h.dir, hand_over, &h);
    return e < 0 ? e : h.error;
}

int switchover_prepare(int dir, int work, uid_t uid, gid_t gid) {
    if (mkdirat(dir, SWITCHOVER_OLD, 0700) != 0 && errno != EEXIST)
        return -errno;
    int e = hand_over_all((struct handover){work, uid, gid, 0});
    if (e == 0 && geteuid() == 0)
        e = result_of(fchownat(dir, SWITCHOVER_OLD, uid, gid, AT_SYMLINK_NOFOLLOW));
    return e == 0 && (fsync(work) != 0 || fsync(dir) != 0) ? -errno : e;
}

int switchover_begin(int dir, int work) {
    if (fsync(work) != 0)
        return -errno;
    if (switchover_is_pending(dir))
        return 0;
    const int old = open_old(dir);
    if (old < 0)
        return old;
    int e = result_of(renameat(dir, DATA_LOCK_FILE, old, DATA_LOCK_FILE));
    if (e == 0)
        e = result_of(mkdirat(dir, DATA_LOCK_FILE, 0700));
    close(old);
    return e;
}

/* -- finishing --------------------------------------------------------------------------------- */

struct move {
    int from, to;
    int error;
};

static void move_file(void *ctx, const char *name) {
    struct move *m = ctx;
    if (m->error == 0 && is_data_file(name))
        m->error = result_of(renameat(m->from, name, m->to, name));
    else if (m->error == 0 && is_numbered(name, "spare-"))
        m->error = result_of(unlinkat(m->from, name, 0));
}

static int move_data(int from, int to) {
    struct move m = {.from = from, .to = to};
    int e;
    do /* some file systems skip entries of a directory that changes during its listing */
        e = directory_visit(from, move_file, &m);
    while (e == 0 && (e = m.error) == 0 && (e = directory_has_data(from)) > 0);
    return e == 0 && (fsync(to) != 0 || fsync(from) != 0) ? -errno : e;
}

static int name_old(int dir, char ret_name[static SWITCHOVER_NAME_BYTES]) {
    char name[SWITCHOVER_NAME_BYTES];
    struct tm utc;
    time_t at = time(NULL);
    do {
        (void)strftime(name, sizeof name, "replaced-%Y%m%dT%H%M%SZ", gmtime_r(&at, &utc));
        at++;
    } while (faccessat(dir, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0);
    if (renameat(dir, SWITCHOVER_OLD, dir, name) != 0)
        return -errno;
    memcpy(ret_name, name, sizeof name);
    return 0;
}

static int keep_old_data(int dir, char ret_kept[static SWITCHOVER_NAME_BYTES]) {
    const int old = open_old(dir);
    if (old < 0)
        return old == -ENOENT ? 0 : old;
    int e = move_data(dir, old);
    if (e == 0)
        e = directory_has_data(old);
    if (e == 0) {
        (void)unlinkat(old, DATA_LOCK_FILE, 0);
        e = result_of(unlinkat(dir, SWITCHOVER_OLD, AT_REMOVEDIR));
    }
    close(old);
    return e > 0 || e == -ENOTEMPTY ? name_old(dir, ret_kept) : e;
}

int switchover_finish(int dir, int work, char ret_kept[static SWITCHOVER_NAME_BYTES]) {
    ret_kept[0] = '\0';
    int e = result_of(fsync(dir));
    if (e == 0)
        e = keep_old_data(dir, ret_kept);
    if (e == 0)
        e = result_of(fsync(dir));
    if (e == 0)
        e = move_data(work, dir);
    if (e == 0)
        e = result_of(unlinkat(dir, DATA_LOCK_FILE, AT_REMOVEDIR));
    if (e != 0)
        return e;
    (void)renameat2(work, DATA_LOCK_FILE, dir, DATA_LOCK_FILE, RENAME_NOREPLACE); /* optional */
    return result_of(fsync(dir));
}
