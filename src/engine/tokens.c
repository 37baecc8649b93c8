#include "engine/tokens.h"

#include "engine/engine_int.h"

#include <assert.h>

const struct token *engine_token(const struct engine *e, uint64_t id) {
    const struct stored_token *stored = token_by_id(&e->st.tokens, id);
    return stored ? &stored->token : NULL;
}

const struct token *engine_token_at(const struct engine *e, size_t index) {
    return index < e->st.tokens.count ? &e->st.tokens.items[index].token : NULL;
}

const struct token *engine_token_named(const struct engine *e, struct span name) {
    const struct token *t;
    for (size_t i = 0; (t = engine_token_at(e, i)) != NULL; i++)
        if (span_equal(t->name, name))
            break;
    return t;
}

/* One frame. `entry` may be NULL, and may point into the token that the record removes. */
static enum err emit(struct engine *e, enum log_use use, enum record_type type, struct span meta,
                     const struct audit_entry *entry) {
    struct log_record r = {
        .type = (uint8_t)type, .meta = meta, .bytes = log_record_bytes(meta.n, 0)};
    size_t bytes = r.bytes + (entry ? audit_bytes(entry) : 0);
    if (!log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    if (entry)
        append_audit(e, entry);
    r.position = log_record_append(e->log, r.type, meta, NULL, 0);
    enum err err = apply_token_record(&e->st, &r);
    assert(err == OK);
    log_frame_end(e->log);
    return OK;
}

static struct audit_entry audit_entry_of(const struct token *t, int64_t now,
                                         enum audit_action action, const struct act *act) {
    const struct act cut = act_cut(act);
    return (struct audit_entry){
        .at = now, .action = action, .scope = t->name, .actor = cut.actor, .reason = cut.reason};
}

/* "read,produce on orders* emails" */
static void describe_grant(const struct token *t, struct buf *out) {
    buf_clear(out);
    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (t->roles & 1U << role)
            buf_printf(out, "%s%s", out->n > 0 ? "," : "", role_name(role));
    buf_add_str(out, t->queues.n > 0 ? " on" : " on all queues");
    for (struct span rest = t->queues, pattern; queue_patterns_next(&rest, &pattern);) {
        buf_add_byte(out, ' ');
        buf_add_span(out, pattern);
    }
}

enum err engine_token_create(struct engine *e, int64_t now, const struct token *token,
                             const struct act *act) {
    if (!log_allows_format(e->log, 3))
        return ERR_OLD_NODE;
    if (engine_token_named(e, token->name) || engine_token(e, token->id))
        return ERR_IN_USE;
    if (e->st.tokens.count >= LIMIT_TOKENS)
        return ERR_TOO_LARGE;
    struct audit_entry entry = audit_entry_of(token, now, AUDIT_TOKEN_CREATED, act);
    describe_grant(token, &e->result);
    entry.result = buf_span(&e->result);
    struct token t = *token;
    t.created_at = now;
    t.created_by = entry.actor;
    uint8_t meta[RECORD_META_MAX];
    return emit(e, LOG_USE_OPTIONAL, RECORD_TOKEN, span_of(meta, record_token_put(meta, &t)),
                &entry);
}

enum err engine_token_revoke(struct engine *e, int64_t now, const struct token *token,
                             const struct act *act) {
    const struct audit_entry entry = audit_entry_of(token, now, AUDIT_TOKEN_REVOKED, act);
    uint8_t bytes[RECORD_META_MAX];
    struct span meta = span_of(bytes, record_token_gone_put(bytes, token->id));
    if (emit(e, LOG_USE_REMOVE, RECORD_TOKEN_GONE, meta, &entry) == OK)
        return OK;
    /* Without the audit entry, the record is smaller than the one that compaction no longer copies. */
    return emit(e, LOG_USE_CLEAN, RECORD_TOKEN_GONE, meta, NULL);
}

enum err engine_session_end(struct engine *e, int64_t now, uint64_t id, int64_t expires_at) {
    if (!log_allows_format(e->log, 3))
        return ERR_OLD_NODE;
    const struct token_table *ended = &e->st.ended_sessions;
    uint8_t meta[RECORD_META_MAX];
    for (size_t i = ended->count; i-- > 0;) {
        const struct token *old = &ended->items[i].token;
        if (old->expires_at <= now &&
            emit(e, LOG_USE_REMOVE, RECORD_TOKEN_GONE,
                 span_of(meta, record_token_gone_put(meta, old->id)), NULL) != OK)
            return ERR_DISK_FULL;
    }
    if (ended->count >= ENDED_SESSIONS_MAX)
        return ERR_TOO_LARGE;
    const struct token t = {.id = id,
                            .created_at = now,
                            .expires_at = expires_at,
                            .name = span_str("session"),
                            .created_by = span_str("")};
    return emit(e, LOG_USE_OPTIONAL, RECORD_TOKEN, span_of(meta, record_token_put(meta, &t)), NULL);
}

bool engine_session_has_ended(const struct engine *e, uint64_t id) {
    return token_by_id(&e->st.ended_sessions, id) != NULL;
}

enum err token_relocate(struct engine *e, const struct log_record *r) {
    struct token t;
    enum err err = record_token_get(r->meta, &t);
    const struct stored_token *stored =
        err == OK ? token_by_id(t.roles ? &e->st.tokens : &e->st.ended_sessions, t.id) : NULL;
    if (stored == NULL || stored->position != r->position)
        return err;
    return emit(e, LOG_USE_CLEAN, RECORD_TOKEN, r->meta, NULL);
}
