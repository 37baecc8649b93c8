#include "engine/tokens.h"
#include "engine/state/retention_hold.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/record_types.h"
#include "model/uid.h"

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
static enum err emit(struct engine *e, enum log_use use, struct any_record *r,
                     const struct audit_entry *entry) {
    size_t bytes = record_bytes(r) + (entry ? audit_bytes(entry) : 0);
    if (!log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    if (entry)
        append_audit(e, entry);
    append_record(e, r);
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
    return emit(e, LOG_USE_OPTIONAL, &(struct any_record){RECORD_TOKEN, .token = t}, &entry);
}

enum err engine_token_revoke(struct engine *e, int64_t now, const struct token *token,
                             const struct act *act) {
    const struct audit_entry entry = audit_entry_of(token, now, AUDIT_TOKEN_REVOKED, act);
    struct any_record gone = {RECORD_TOKEN_GONE, .number = token->id};
    if (emit(e, LOG_USE_REMOVE, &gone, &entry) == OK)
        return OK;
    /* Without the audit entry, the record is smaller than the one that compaction no longer copies. */
    return emit(e, LOG_USE_CLEAN, &gone, NULL);
}

enum err engine_session_end(struct engine *e, int64_t now, uint64_t id, int64_t expires_at) {
    const struct token_table *ended = &e->st.ended_sessions;
    for (size_t i = ended->count; i-- > 0;) {
        const struct token *old = &ended->items[i].token;
        if (old->expires_at <= now && !grace_is_active(&e->st) &&
            emit(e, LOG_USE_REMOVE, &(struct any_record){RECORD_TOKEN_GONE, .number = old->id},
                 NULL) != OK)
            return ERR_DISK_FULL;
    }
    if (ended->count >= ENDED_SESSIONS_MAX)
        return ERR_TOO_LARGE;
    const struct token t = {.id = id,
                            .created_at = now,
                            .expires_at = expires_at,
                            .name = span_str("session"),
                            .created_by = span_str("")};
    return emit(e, LOG_USE_OPTIONAL, &(struct any_record){RECORD_TOKEN, .token = t}, NULL);
}

bool engine_session_has_ended(const struct engine *e, uint64_t id) {
    return token_by_id(&e->st.ended_sessions, id) != NULL;
}
