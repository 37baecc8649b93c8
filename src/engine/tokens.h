/* Stores named tokens. The engine never sees their secrets: service/principal.h issues and verifies
 * them. A returned pointer is valid until the engine next writes. */
#pragma once

#include "model/access.h"
#include "model/triage.h"

struct engine;
struct log_record;

/* Sets created_at and created_by itself. ERR_IN_USE (the name or id), ERR_TOO_LARGE (LIMIT_TOKENS),
 * ERR_DISK_FULL. */
enum err engine_token_create(struct engine *e, int64_t now, const struct token *token,
                             const struct act *act) MUST_CHECK;
/* May use the disk reserve, so it fails only if the log has no allocated space at all. */
enum err engine_token_revoke(struct engine *e, int64_t now, const struct token *token,
                             const struct act *act) MUST_CHECK;

/* These return NULL if there is no such token. Expired tokens remain until they are revoked. */
const struct token *engine_token(const struct engine *e, uint64_t id);
const struct token *engine_token_named(const struct engine *e, struct span name);
const struct token *engine_token_at(const struct engine *e, size_t index);

/* Records a sign-out, which is kept until the session would have expired. ERR_DISK_FULL;
 * ERR_TOO_LARGE if ENDED_SESSIONS_MAX are kept already. */
#define ENDED_SESSIONS_MAX 10000
enum err engine_session_end(struct engine *e, int64_t now, uint64_t id,
                            int64_t expires_at) MUST_CHECK;
bool engine_session_has_ended(const struct engine *e, uint64_t id);
