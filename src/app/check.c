/* `nixie log check DIR`: verifies every frame of a directory that no server has open, and the
 * equation of conservation of what it holds. */
#include "app/check.h"
#include "app/repair_files.h"
#include "app/salvage.h"
#include "app/serve.h"
#include "app/staging.h"
#include "backup/bounded_io.h"
#include "engine/checkpoint.h"
#include "engine/damage.h"
#include "engine/queues.h"
#include "engine/upkeep.h"

#include "app/recover.h"
#include "base/clock.h"
#include "base/help_text.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void print_help(void) {
    help_printf(
        "usage: nixie log check DIR\n"
        "       nixie log repair DIR BACKUP\n"
        "       nixie log salvage DIR NEW\n\n"
        "check reads every byte of the log in a data directory and reports its segments, a torn tail and\n"
        "damage. It then verifies the checkpoint, the state and the conservation equation of each queue:\n"
        "  accepted + moved_in = pending + processing + parked + dead\n"
        "                      + succeeded_total + discarded_total + moved_out\n\n"
        "repair rewrites the damaged parts of DIR from a backup: a folder, an archive, or - for an archive on\n"
        "standard input. A server may be running on DIR.\n\n"
        "salvage copies everything that is intact in a damaged data directory or backup to the new data\n"
        "directory NEW, and reports what is lost and what may be delivered again.\n\n"
        "check and salvage do not change DIR. Stop the server first.\n\n"
        "exit status: 0 success (check: a torn tail is allowed); 1 damage remains, or a directory cannot be\n"
        "read or written; 2 wrong usage; 3 salvage: NEW is usable, but data was lost\n\n"
        "examples:\n"
        "  nixie log check /var/lib/nixie\n"
        "  nixie log repair /var/lib/nixie /backup/nixie\n"
        "  nixie log salvage /var/lib/nixie /var/lib/nixie/salvaged\n");
}

struct balance {
    unsigned queues, broken;
};

static bool print_queue(void *ctx, const struct queue_view *q) {
    struct balance *b = ctx;
    const struct ledger *l = &q->ledger;
    bool holds = queue_view_holds(q);
    b->queues++;
    b->broken += !holds;
    printf("queue ");
    for (size_t i = 0; i < q->name.n; i++)
        putchar(q->name.p[i] < 0x20 || q->name.p[i] == 0x7f ? '?' : q->name.p[i]);
    printf(": %" PRIu64 " accepted + %" PRIu64 " moved in %s %" PRIu64 " pending + %" PRIu64
           " processing + %" PRIu64 " parked + %" PRIu64 " dead + %" PRIu64 " succeeded + %" PRIu64
           " discarded + %" PRIu64 " moved out\n",
           l->accepted, l->moved_in, holds ? "=" : "IS NOT", q->count[STATE_PENDING],
           q->count[STATE_PROCESSING], q->count[STATE_PARKED], q->count[STATE_DEAD], l->succeeded,
           l->discarded, l->moved_out);
    return true;
}

static bool check_state(struct engine *e) {
    struct balance b = {0};
    if (engine_queues(e, (struct span){0}, print_queue, &b) != OK)
        return false;
    struct engine_stats s = engine_stats(e);
    printf("deleted queues: %" PRIu64 " accepted = %" PRIu64 " succeeded + %" PRIu64
           " discarded + %" PRIu64 " moved out - %" PRIu64 " moved in\n",
           s.deleted.accepted, s.deleted.succeeded, s.deleted.discarded, s.deleted.moved_out,
           s.deleted.moved_in);
    bool ok = b.broken == 0;
    if (s.deleted.accepted + s.deleted.moved_in !=
        s.deleted.succeeded + s.deleted.discarded + s.deleted.moved_out) {
        printf("the equation does not hold for the deleted queues\n");
        ok = false;
    }
    char text[256];
    if (!engine_verify(e, text, sizeof text)) {
        printf("%s\n", text);
        ok = false;
    }
    if (engine_damaged_count(e) > 0)
        printf("messages set aside as " DAMAGE_CLASS ": %" PRIu64 "\n", engine_damaged_count(e));
    printf("%" PRIu64 " messages in %u queues\n", s.messages, b.queues);
    return ok;
}

/* What keeps it from being read says nothing about what is in it. */
static int cannot_check(const struct checked *c, const char *why) {
    fprintf(stderr, "nixie %s: %s: %s\n", c->command, c->path, why);
    return 1;
}

static void print_findings(const struct log_findings *f, int64_t us) {
    printf("segments %" PRIu64 " to %" PRIu64 ": %" PRIu64 " frames, %" PRIu64 " records, %" PRIu64
           " bytes, read in %.1f s\n",
           f->first_segment, f->last_segment, f->frames, f->records, f->end - f->begin,
           (double)us / 1e6);
    if (f->torn_bytes)
        printf("torn tail: %" PRIu64 " bytes at position %" PRIu64
               " that were never acknowledged; a server cuts them off when it starts\n",
               f->torn_bytes, f->torn_position);
    for (size_t i = 0; i < f->damaged.count && i < LOG_DAMAGED_LISTED; i++)
        printf("damaged: file segment-%016" PRIu64 ", offset %" PRIu64 ": the data of a record\n",
               f->damaged.first[i].segment, f->damaged.first[i].offset);
    if (f->damaged.count > 0)
        printf("records with damaged data: %" PRIu64
               "; a server starts on this log, and sets aside "
               "the messages that need them (docs/operations/damaged-data.md)\n",
               f->damaged.count);
}

enum check_result check_report(struct engine *e, const struct log_findings *f, int64_t elapsed_us,
                               const char *damage) {
    if (f->last_segment > 0)
        print_findings(f, elapsed_us);
    if (damage != NULL)
        printf("damaged: %s\n" SALVAGE_HINT "\n", damage);
    enum check_result result = damage != NULL || !check_state(e) ? CHECK_UNUSABLE
                               : f->damaged.count > 0            ? CHECK_DATA_DAMAGED
                                                                 : CHECK_INTACT;
    printf("%s\n", result == CHECK_INTACT ? "ok" : "NOT ok");
    return result;
}

/* A server ignores an unusable checkpoint, so only one that yields another state is a failure. */
static bool check_checkpoint(const struct log_config *config, const struct engine *replayed) {
    struct engine *e = engine_new(1);
    checkpoint_check(e, config);
    const struct checkpoint_use use = checkpoint_use(e);
    bool agrees = use.begin == 0 || engine_checksum(e) == engine_checksum(replayed);
    if (use.problem != NULL)
        printf("checkpoint: a server will not use it, because %s\n", use.problem);
    else if (use.begin > 0)
        printf("checkpoint: %s\n", agrees ? "agrees with the log"
                                          : "DIFFERS from the log; remove the file `checkpoint`");
    engine_free(e);
    return agrees;
}

int check_log(const struct checked *c) {
    struct engine *e = engine_new(1);
    struct log_config config = {.io = c->io,
                                .io_ctx = c->io_ctx,
                                .segment_bytes = LOG_SEGMENT_BYTES,
                                .tolerates_damage = true};
    struct log_findings f;
    struct log_trouble trouble;
    int64_t begin = clock_monotonic_us();
    enum err r = recover(e, &config, NULL, &f, &trouble);
    const char *other = r == ERR_CORRUPT ? staging_explain(c->path) : NULL;
    int status = 1;
    if (other != NULL) {
        status = cannot_check(c, other);
    } else if (r == OK && f.end == 0) {
        status = cannot_check(c, "there is no log in it");
    } else if (r == ERR_IO || r == ERR_VERSION) {
        status = cannot_check(c, trouble.text);
    } else {
        int64_t elapsed_us = clock_monotonic_us() - begin;
        if (r != OK || check_checkpoint(&config, e))
            status = check_report(e, &f, elapsed_us, r == OK ? NULL : trouble.text) != CHECK_INTACT;
        else
            printf("NOT ok\n");
    }
    engine_free(e);
    return status;
}

static int check(const char *path) {
    struct log_dir *dir;
    struct checked c = {.command = "log check", .path = path, .io = bounded_io()};
    const char *mixture = staging_explain_mixture(path);
    if (mixture != NULL)
        return cannot_check(&c, mixture);
    int open = log_dir_look(path, &dir);
    if (open < 0)
        return cannot_check(&c, strerror(-open));
    c.io_ctx = dir;
    int status = check_log(&c);
    log_dir_free(dir);
    return status;
}

int log_main(int argc, char **argv) {
    for (int i = 2; i < argc; i++)
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            print_help();
            return 0;
        }
    if (argc == 4 && strcmp(argv[2], "check") == 0)
        return check(argv[3]);
    if (argc == 5 && strcmp(argv[2], "repair") == 0 && argv[3][0] != '-')
        return repair_files_run(argv[3], argv[4]);
    if (argc == 5 && strcmp(argv[2], "salvage") == 0 && argv[3][0] != '-' && argv[4][0] != '-')
        return salvage_run(argv[3], argv[4]);
    fprintf(
        stderr,
        "usage: nixie log check DIR | repair DIR BACKUP | salvage DIR NEW (see nixie log --help)\n");
    return 2;
}
