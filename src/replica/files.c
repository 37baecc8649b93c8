/* An operation on the whole log first renames the checkpoint to record its intent, which needs no disk space. */
#include "replica/files.h"

#include "base/mem.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define CHECKPOINT "replica"
#define CHECKPOINT_NEXT "replica-next"
#define INTENT "replica-" /* followed by "discard", or by the directory that the log moves to */
#define INTENT_DISCARD INTENT "discard"
/* Earlier versions create this file, and erase the log when they find it without a checkpoint. */
#define OBSOLETE_MARKER "replica-begun"

struct listing {
    int64_t checkpoint_bytes; /* -1 if there is none */
    int segment_count;
    char oldest_segment[FILES_NAME_BYTES], spare[FILES_NAME_BYTES], intent[FILES_NAME_BYTES];
};

static bool has_prefix(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_numbered(const char *name, const char *prefix) {
    size_t n = strlen(prefix);
    return has_prefix(name, prefix) && strspn(name + n, "0123456789") == 16 && name[n + 16] == '\0';
}

static void list_file(void *arg, const char *name, int64_t size) {
    struct listing *l = arg;
    if (strcmp(name, CHECKPOINT) == 0)
        l->checkpoint_bytes = size;
    else if (strcmp(name, INTENT_DISCARD) == 0 || has_prefix(name, INTENT "aside-"))
        snprintf(l->intent, sizeof l->intent, "%s", name);
    else if (is_numbered(name, "spare-"))
        snprintf(l->spare, sizeof l->spare, "%s", name);
    else if (is_numbered(name, "segment-") &&
             (l->segment_count++ == 0 || strcmp(name, l->oldest_segment) < 0))
        snprintf(l->oldest_segment, sizeof l->oldest_segment, "%s", name);
}

static int list(const struct log_config *c, struct listing *ret) {
    *ret = (struct listing){.checkpoint_bytes = -1};
    return c->io->list(c->io_ctx, list_file, ret);
}

static int rename_synced(const struct log_config *c, const char *from, const char *to) {
    int e = c->io->rename(c->io_ctx, from, to);
    return e < 0 ? e : c->io->sync_dir(c->io_ctx);
}

static int remove_synced(const struct log_config *c, const char *name) {
    int e = c->io->remove(c->io_ctx, name);
    return e == -ENOENT ? 0 : e < 0 ? e : c->io->sync_dir(c->io_ctx);
}

bool files_is_node(const struct log_io *io, void *io_ctx) {
    struct listing l;
    return list(&(struct log_config){.io = io, .io_ctx = io_ctx}, &l) == 0 &&
           (l.checkpoint_bytes >= 0 || l.intent[0] != '\0');
}

int files_count_segments(const struct log_config *c) {
    struct listing l;
    int e = list(c, &l);
    return e < 0 ? e : l.segment_count;
}

/* -- the checkpoint -------------------------------------------------------------------------- */

static int write_next(const struct log_config *c, struct span text) {
    int handle = c->io->exchange != NULL ? c->io->open(c->io_ctx, CHECKPOINT_NEXT, false, 0) : -1;
    bool is_reused = handle >= 0;
    if (!is_reused) {
        (void)c->io->remove(c->io_ctx, CHECKPOINT_NEXT);
        handle = c->io->open(c->io_ctx, CHECKPOINT_NEXT, true, (int64_t)text.n);
    }
    if (handle < 0)
        return handle;
    int e = c->io->write(c->io_ctx, handle, 0, text.p, text.n);
    if (e == 0 && is_reused)
        e = c->io->shrink(c->io_ctx, handle, (int64_t)text.n);
    if (e == 0)
        e = c->io->sync(c->io_ctx, handle);
    c->io->close(c->io_ctx, handle);
    return e;
}

/* Compaction frees no space without a checkpoint. Two files take turns, so that a checkpoint needs no new block. */
int files_save(const struct log_config *c, struct span text) {
    int e = write_next(c, text);
    if (e < 0)
        return e;
    if (c->io->exchange == NULL || c->io->exchange(c->io_ctx, CHECKPOINT_NEXT, CHECKPOINT) < 0) {
        e = rename_synced(c, CHECKPOINT_NEXT, CHECKPOINT);
        if (e == 0) /* reserves the space, before the log can take it */
            (void)write_next(c, text);
        return e;
    }
    e = c->io->sync_dir(c->io_ctx);
    if (e < 0) /* after a crash, the old file may be the checkpoint again: never overwrite it */
        (void)c->io->remove(c->io_ctx, CHECKPOINT_NEXT);
    return e;
}

int files_save_for_rescan(const struct log_config *c, const struct judge *j, uint64_t end) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    node_save_for_rescan(j, end, &text);
    int e = files_save(c, buf_span(&text));
    buf_release(&text);
    return e;
}

int files_load(const struct log_config *c, struct node *n) {
    struct listing l;
    int e = list(c, &l);
    if (e < 0 || l.checkpoint_bytes < 0)
        return e < 0 ? e : -ENOENT;
    int handle = c->io->open(c->io_ctx, CHECKPOINT, false, 0);
    if (handle < 0)
        return handle;
    size_t bytes = (size_t)l.checkpoint_bytes;
    uint8_t *text = mem_alloc(bytes + 1);
    e = c->io->read(c->io_ctx, handle, 0, text, bytes);
    c->io->close(c->io_ctx, handle);
    if (e == 0 && !node_load(n, span_of(text, bytes)))
        e = -EBADMSG;
    free(text);
    return e;
}

int files_leave(const struct log_config *c) {
    int e = remove_synced(c, OBSOLETE_MARKER);
    if (e == 0)
        e = remove_synced(c, CHECKPOINT_NEXT);
    return e < 0 ? e : remove_synced(c, CHECKPOINT);
}

/* -- the log --------------------------------------------------------------------------------- */

int files_remove_segments(const struct log_config *c, uint64_t last) {
    struct listing l;
    int e = 0;
    while (e == 0 && (e = list(c, &l)) == 0) {
        if (l.spare[0] != '\0')
            e = remove_synced(c, l.spare);
        else if (l.segment_count > 0 &&
                 strtoull(l.oldest_segment + strlen("segment-"), NULL, 10) <= last)
            e = remove_synced(c, l.oldest_segment);
        else
            break;
    }
    return e;
}

static int move_segments(const struct log_config *c, const char *intent) {
    const char *directory = intent + strlen(INTENT);
    char path[2 * FILES_NAME_BYTES];
    struct listing l;
    int e = files_remove_segments(c, 0);
    while (e == 0 && (e = list(c, &l)) == 0 && l.segment_count > 0) {
        snprintf(path, sizeof path, "%s/%s", directory, l.oldest_segment);
        e = rename_synced(c, l.oldest_segment, path);
    }
    snprintf(path, sizeof path, "%s/" CHECKPOINT, directory);
    return e < 0 ? e : rename_synced(c, intent, path);
}

int files_resume(const struct log_config *c) {
    struct listing l;
    int e = c->io->sync_dir(c->io_ctx); /* a killed process may have left a rename unsynced */
    if (e == 0)
        e = remove_synced(c, OBSOLETE_MARKER);
    if (e == 0)
        e = list(c, &l);
    if (e != 0 || l.intent[0] == '\0')
        return e;
    if (strcmp(l.intent, INTENT_DISCARD) != 0)
        return move_segments(c, l.intent);
    e = files_remove_segments(c, UINT64_MAX);
    return e < 0 ? e : remove_synced(c, INTENT_DISCARD);
}

int files_discard(const struct log_config *c) {
    int e = c->io->rename(c->io_ctx, CHECKPOINT, INTENT_DISCARD);
    return e < 0 ? e : files_resume(c);
}

int files_move_aside(const struct log_config *c, const char *directory) {
    char intent[FILES_NAME_BYTES];
    snprintf(intent, sizeof intent, INTENT "%s", directory);
    int e = c->io->rename(c->io_ctx, CHECKPOINT, intent);
    return e < 0 ? e : files_resume(c);
}
