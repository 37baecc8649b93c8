/* The index of the audit log. Internal to src/engine/. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct audit_entry;
struct engine_state;

/* Where the entries of the audit lie: numbers first..first + count - 1. */
struct audit_place {
    uint64_t position; /* 0 = not seen yet (while the log is read) */
    uint32_t bytes;
};
struct audit_index {
    struct audit_place *places; /* a ring of cap */
    uint64_t first;
    uint64_t floor;           /* entries below this number were removed to free disk space */
    uint64_t bytes;           /* of all entries in the log */
    size_t count, cap, begin; /* begin: where `first` is in the ring */
};

const struct audit_place *audit_at(const struct engine_state *st, uint64_t number); /* or NULL */
void apply_audit_floor(struct engine_state *st, uint64_t floor);
void audit_release(struct engine_state *st);

void apply_audit(struct engine_state *st, const struct audit_entry *r, uint64_t position,
                 size_t bytes);
