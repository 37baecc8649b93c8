#include "protection/scopes.h"

#include "base/mem.h"

#include <stdlib.h>

enum { SCOPES_MAX = 1024, FORGOTTEN_MS = 60 * 60 * 1000 };

void scopes_init(struct scopes *all) {
    *all = (struct scopes){0};
    TAILQ_INIT(&all->in_order);
}

void scopes_release(struct scopes *all) {
    for (struct failure_scope *s = TAILQ_FIRST(&all->in_order), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, in_order);
        free(s);
    }
    hash_table_release(&all->table);
}

static void make_room(struct scopes *all, int64_t now) {
    struct failure_scope *oldest = TAILQ_FIRST(&all->in_order);
    if (oldest == NULL ||
        (all->table.count < SCOPES_MAX && now - oldest->outcome_at < FORGOTTEN_MS))
        return;
    TAILQ_REMOVE(&all->in_order, oldest, in_order);
    hash_table_remove(&all->table, &oldest->link);
    free(oldest);
}

struct failure_scope *scope_use(struct scopes *all, uint32_t id, int64_t now) {
    struct failure_scope *s = scope_find(all, id);
    if (s != NULL && TAILQ_NEXT(s, in_order) == NULL)
        return s;
    if (s != NULL) {
        TAILQ_REMOVE(&all->in_order, s, in_order);
    } else {
        make_room(all, now);
        s = mem_alloc(sizeof *s);
        s->outcome_at = now;
        all->additions++;
        hash_table_add(&all->table, &s->link, id);
    }
    TAILQ_INSERT_TAIL(&all->in_order, s, in_order);
    return s;
}

void scope_text_set(struct scope_text *t, struct span s) {
    s = span_cut_utf8(s, sizeof t->chars);
    t->bytes = (uint8_t)s.n;
    if (s.n > 0)
        memcpy(t->chars, s.p, s.n);
}
