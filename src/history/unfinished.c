#include "history/unfinished.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

enum { AGE_MIN_MS = 60 * 1000 };

struct unfinished_entry {
    uint32_t due_s;
    bool is_recorded; /* since the start; the file may end with another value */
};

void unfinished_log_release(struct unfinished_log *log) {
    free(log->entries);
    *log = (struct unfinished_log){0};
}

bool unfinished_log_update(struct unfinished_log *log, uint32_t place,
                           const struct queue_happened *q, uint32_t due_s) {
    if (place >= log->count) {
        const size_t count = 2 * (size_t)place + 1;
        log->entries = mem_grow(log->entries, count * sizeof *log->entries);
        memset(log->entries + log->count, 0, (count - log->count) * sizeof *log->entries);
        log->count = count;
    }
    struct unfinished_entry *entry = &log->entries[place];
    if (due_s == entry->due_s && (entry->is_recorded || !q->is_news))
        return false;
    *entry = (struct unfinished_entry){.due_s = due_s, .is_recorded = true};
    return true;
}

uint32_t unfinished_due_s(const struct queue_happened *q, int64_t now) {
    const int64_t ready_at = q->oldest_at != 0 ? q->oldest_at : now;
    return q->due_at + AGE_MIN_MS <= ready_at ? (uint32_t)(q->due_at / 1000) : 0;
}

bool unfinished_is_recent(const struct queue_happened *q, int64_t now) {
    return q->oldest_at == 0 && q->due_at != 0 && q->due_at + AGE_MIN_MS > now;
}
