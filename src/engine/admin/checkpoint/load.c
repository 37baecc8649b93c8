/* Recovery from a checkpoint: its blocks are merged with the log's records by position (pass.h). */
#include "engine/admin/checkpoint/message_row.h"
#include "engine/admin/checkpoint/rows.h"
#include "engine/checkpoint.h"
#include "engine/store/context.h"
#include "engine/upkeep.h"
#include "log/checkpoint_file.h"

struct load {
    struct engine_state *st;
    const struct log_reader *reader;
    struct checkpoint_reader *file;
    struct checkpoint_extent extent;
    struct checkpoint_block next;
    bool has_next;
};

static bool apply_begin(const struct load *l, const uint64_t *c) {
    if (l->st->messages > 0)
        return false;
    uint64_t messages = c[0] < l->extent.file_bytes ? c[0] : l->extent.file_bytes;
    hash_index_reserve(&l->st->by_id, messages < TIMER_OF_JOB ? (uint32_t)messages : TIMER_OF_JOB);
    l->st->renumbered.hash_seed = c[1];
    return true;
}

static bool apply_image(const struct load *l, const struct row *row) {
    const struct log_record record = {.type = (uint8_t)row->columns[0],
                                      .position = row->columns[1],
                                      .bytes = row->columns[2],
                                      .meta = row->texts[0],
                                      .data = row->texts[1]};
    return l->reader->record(l->reader->ctx, &record) == OK;
}

static void apply_key(struct engine_state *st, const uint64_t *c) {
    struct queue *q = queue_of_record(st, c[0]);
    key_add(st, q, (struct hash128){c[3], c[4]}, c[1], (int64_t)c[2]);
    queue_plan_upkeep(st, q);
}

static bool apply_row(const struct load *l, enum block_kind kind, const struct row *row) {
    struct engine_state *st = l->st;
    const uint64_t *c = row->columns;
    switch (kind) {
    case BLOCK_MESSAGE:
        return message_row_apply(st, row);
    case BLOCK_BEGIN:
        return apply_begin(l, c);
    case BLOCK_RECORD:
        return apply_image(l, row);
    case BLOCK_DESTINATION:
        (void)destination_cache_intern(
            &st->destinations,
            (struct letter_destination){.topic = row->texts[0],
                                        .consumer = row->texts[1],
                                        .is_outbound = c[0] == DESTINATION_BROKER,
                                        .is_incomplete = c[1] != 0,
                                        .is_outbox_row = c[0] == DESTINATION_OUTBOX_ROW});
        return true;
    case BLOCK_AUDIT:
        apply_audit(st, &(struct audit_entry){.number = c[0]}, c[1], c[2]);
        return true;
    case BLOCK_PAYLOAD:
        apply_payload(st, c[0], c[1], c[2]);
        return true;
    case BLOCK_KEY_STATE:
        key_state_set(st, queue_of_record(st, c[0]), c[1], (int64_t)c[2], c[3], c[4]);
        return true;
    case BLOCK_KEY:
        apply_key(st, c);
        return true;
    case BLOCK_RENUMBERED:
        renumbered_add_hash(st, c[1], c[0]);
        return true;
    case BLOCK_UID:
        if (slot_find(st, c[0]) == 0)
            return false;
        uid_add(st, (struct hash128){c[1], c[2]}, c[0]);
        return true;
    case BLOCK_KIND_END:
        break;
    }
    return false;
}

static bool apply_block(const struct load *l, struct checkpoint_block block) {
    if (block.kind < BLOCK_BEGIN || block.kind >= BLOCK_KIND_END)
        return false;
    struct row row = {0};
    while (block.body.n > 0)
        if (!row_get(&block.body, block.kind, &row) || !apply_row(l, block.kind, &row))
            return false;
    return true;
}

static bool apply_blocks_until(struct load *l, uint64_t position) {
    while (l->has_next && l->next.position <= position) {
        if (!apply_block(l, l->next))
            return false;
        l->has_next = checkpoint_reader_next(l->file, &l->next);
    }
    return true;
}

static enum err read_record(void *ctx, const struct log_record *record) {
    struct load *l = ctx;
    if (!apply_blocks_until(l, record->position))
        return ERR_CORRUPT;
    return l->reader->record(l->reader->ctx, record);
}

/* Opens the log, or only reads it if `ret_log` is NULL. On failure the engine is empty again. */
static bool load(struct engine *e, const struct log_config *config, const struct log_reader *reader,
                 struct log **ret_log, struct log_findings *ret_findings) {
    struct load l = {.st = &e->st, .reader = reader};
    l.file = checkpoint_reader_new(config->io, config->io_ctx, &l.extent, &e->checkpoint.problem);
    if (!l.file)
        return false;
    l.has_next = checkpoint_reader_next(l.file, &l.next);
    struct log_config partial = *config;
    partial.begin = l.extent.begin;
    const struct log_reader merging = {.ctx = &l, .record = read_record};
    struct log *log = NULL;
    struct log_trouble trouble;
    enum err err = ret_log ? log_open(&partial, &merging, &log, ret_findings, &trouble)
                           : log_check(&partial, &merging, ret_findings, &trouble);
    bool ok = err == OK && apply_blocks_until(&l, ret_findings->end) && !l.has_next &&
              checkpoint_reader_is_at_end(l.file) && engine_is_whole(e);
    if (ok && ret_log) {
        checkpoint_reader_complete_log(l.file, log);
        *ret_log = log;
    }
    checkpoint_reader_free(l.file);
    if (ok) {
        e->checkpoint = (struct checkpoint_use){l.extent.begin, l.extent.file_bytes, NULL};
        return true;
    }
    e->checkpoint.problem = "recovery from it failed";
    log_free(log);
    uint64_t seed = e->st.hash_seed;
    state_release(&e->st);
    state_init(&e->st, seed);
    return false;
}

enum err checkpoint_open_log(struct engine *e, const struct log_config *config,
                             const struct log_reader *reader, struct log **ret_log,
                             struct log_findings *ret_findings, struct log_trouble *ret_trouble) {
    enum err err = load(e, config, reader, ret_log, ret_findings)
                       ? OK
                       : log_open(config, reader, ret_log, ret_findings, ret_trouble);
    if (err == OK) /* only the holder of the directory's lock may remove files */
        checkpoint_remove(config->io, config->io_ctx, e->checkpoint.problem != NULL);
    return err;
}

void checkpoint_check(struct engine *e, const struct log_config *config) {
    const struct log_reader reader = engine_reader(e);
    struct log_findings findings;
    (void)load(e, config, &reader, NULL, &findings);
}

struct checkpoint_use checkpoint_use(const struct engine *e) {
    return e->checkpoint;
}
