#include "backup/verifier.h"

#include "backup/files.h"
#include "base/mem.h"
#include "engine/queues.h"
#include "engine/storage/damage.h"
#include "engine/storage/lineage.h"
#include "engine/upkeep.h"
#include "log/record_fields.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static enum err replay_record(void *ctx, const struct log_record *r) {
    struct verifier *v = ctx;
    struct any_record decoded;
    enum err e = OK;
    if (r->type == RECORD_CLEANED)
        e = record_cleaned_get(r->meta, &v->compacted);
    else if (r->type == RECORD_AUDIT)
        e = record_decode(audit_fields, r->meta, r->data, &decoded);
    if (e != OK)
        return e;
    const struct audit_entry entry =
        r->type == RECORD_AUDIT ? decoded.audit : (struct audit_entry){0};
    if (entry.action == AUDIT_BACKUP || entry.action == AUDIT_RESTORE)
        v->has_ancestor |= entry.target == v->ancestor_id;
    if (r->type != RECORD_ENGINE && entry.action != AUDIT_BACKUP)
        v->last_change = r->position;
    const struct log_reader engine = engine_reader(v->engine);
    return engine.record(engine.ctx, r);
}

struct verifier *verifier_new(const struct backup *b) {
    struct verifier *v = mem_alloc(sizeof *v);
    v->engine = engine_new(1);
    v->reader = (struct log_reader){.ctx = v, .record = replay_record};
    frame_stream_init(&v->stream, b->segment_bytes, b->first_segment, &v->reader);
    v->stream.tolerates_damage = true;
    return v;
}

void verifier_free(struct verifier *v) {
    if (v == NULL)
        return;
    frame_stream_release(&v->stream);
    engine_free(v->engine);
    free(v);
}

static bool fail(struct verifier *v, const char *reason) {
    snprintf(v->error, sizeof v->error, "%s", reason);
    return false;
}

static bool fail_at_position(struct verifier *v, const char *reason) {
    const struct frame_stream *s = &v->stream;
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, s->position / s->segment_bytes);
    snprintf(v->error, sizeof v->error, "file %s, offset %" PRIu64 ": %s", name,
             s->position % s->segment_bytes, reason);
    return false;
}

bool verifier_add(struct verifier *v, struct span bytes) {
    return frame_stream_add(&v->stream, bytes) == OK ||
           fail_at_position(v, "the data is damaged, or was written by a newer version of nixie");
}

static int add_piece(void *ctx, struct span piece) {
    return verifier_add(ctx, piece) ? 0 : -ECANCELED;
}

bool verifier_add_file(struct verifier *v, int dir, uint64_t number, uint64_t bytes) {
    int e = backup_segment_read(dir, number, bytes, add_piece, v);
    if (e == 0 || e == -ECANCELED)
        return e == 0;
    return fail_at_position(v, e == -ENOENT    ? "the file is missing"
                               : e == -ENODATA ? "the file is cut short"
                                               : strerror(-e));
}

bool verifier_end_segment(struct verifier *v) {
    return v->stream.pending.n == 0 || fail_at_position(v, "the last frame is damaged");
}

bool verifier_finish(struct verifier *v, struct backup *b) {
    const struct frame_stream *s = &v->stream;
    if (s->position != backup_end(b) || s->is_in_padding)
        return fail_at_position(v, "the last frame is damaged");
    if (b->id != 0 && b->id != s->anchor.sum)
        return fail(v, "the segments do not match " BACKUP_FILE);
    if (b->first_segment > v->compacted + 1)
        return fail(v, "the oldest segment is missing");
    if (!engine_is_whole(v->engine))
        return fail(v, "the log refers to unknown messages or queues");
    if (!engine_verify(v->engine, v->error, sizeof v->error))
        return false;
    const struct log_identity identity = engine_identity(v->engine);
    b->log_id = identity.log_id;
    b->generation = identity.generation;
    b->id = s->anchor.sum;
    b->anchor = s->anchor.position;
    return true;
}

bool verifier_read_all(struct verifier *v, int dir, struct backup *b) {
    for (uint64_t number = b->first_segment; number <= b->last_segment; number++)
        if (!verifier_add_file(v, dir, number, backup_segment_bytes(b, number)))
            return false;
    return verifier_finish(v, b);
}

bool verifier_continues(const struct verifier *v, const struct backup *previous,
                        const struct verifier *contents) {
    if (v->has_ancestor)
        return true;
    /* The backup was audited and the entry is too recent to have expired: this log never had it. */
    if (previous->audit_entry != 0 && engine_stats(v->engine).audit_first <= previous->audit_entry)
        return false;
    const struct log_identity identity = engine_identity(v->engine);
    if (identity.generation != previous->generation)
        return false;
    if (previous->log_id != 0)
        return identity.log_id == previous->log_id;
    return engine_stats(contents->engine).queues == 0 ||
           engines_share_queue(contents->engine, v->engine);
}

bool verifier_needs_for_repair(const struct verifier *v, const struct backup *old,
                               const struct backup *next) {
    return engine_has_damage_between(v->engine, old->at, next->at);
}
