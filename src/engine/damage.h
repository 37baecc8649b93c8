/* Messages whose stored content or history cannot be read (docs/operations/damaged-data.md). engine_tick sets them aside as dead letters
 * with
 * the reason `unroutable` and the error class DAMAGE_CLASS. */
#pragma once

#include "log/log.h"

#define DAMAGE_CLASS "DamagedData"

struct act;
struct engine;

struct damaged_message {
    uint64_t id;
    struct span queue;
    /* Where the unreadable record is, or was before compaction. 0 if the content is readable: it was repaired, or only the
     * history is damaged. */
    uint64_t position;
    uint64_t shared_payload; /* its number, if that is the unreadable record */
};

/* Visits the messages that are set aside. It reads each of them, and stops at an uncached one; `f` must not call the engine. */
void engine_damaged_messages(struct engine *e, void (*f)(void *ctx, const struct damaged_message *),
                             void *ctx);
/* Their number, from memory. */
uint64_t engine_damaged_count(const struct engine *e);
/* True if one of them was set aside between these times, inclusive. From memory. */
bool engine_has_damage_between(const struct engine *e, int64_t from, int64_t until);
/* True if the record at `position` is the current one of that message or shared payload, and a message that needs it is not set aside
 * yet, but may be. Compaction can replace a damaged record before that. From memory. */
bool engine_damage_is_pending(const struct engine *e, uint64_t key, bool is_payload,
                              uint64_t position);

/* Compaction discards damaged bytes, which ends the chance of a repair in place. With this, it pauses for up to `grace_ms`
 * after new damage is found, unless space is short. */
void engine_set_repair_grace(struct engine *e, int64_t grace_ms);

/* Replaces unreadable content with that of a verified record from another copy of the log: a RECORD_MESSAGE with the same id,
 * or a RECORD_PAYLOAD with the same number. The message keeps its state, and the repair is audited.
 * ERR_NO_MESSAGE if the record repairs nothing; ERR_CORRUPT, ERR_DISK_FULL, ERR_UNCACHED. */
enum err engine_damage_restore(struct engine *e, int64_t now, const struct log_record *intact,
                               const struct act *act) MUST_CHECK;
