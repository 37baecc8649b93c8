#include "net/budget.h"

static struct budget_share *share_of(const struct reservation *r) {
    return &r->budget->shares[r->class];
}

static bool is_exhausted(const struct budget_share *s) {
    return s->bytes_max > 0 && s->bytes >= s->bytes_max;
}

static void enqueue(struct reservation *r) {
    struct budget_share *s = share_of(r);
    r->previous = s->last;
    r->next = NULL;
    *(s->last != NULL ? &s->last->next : &s->first) = r;
    s->last = r;
    r->budget->waiting++;
}

static void end_wait(struct reservation *r) {
    struct budget_share *s = share_of(r);
    *(r->previous != NULL ? &r->previous->next : &s->first) = r->next;
    *(r->next != NULL ? &r->next->previous : &s->last) = r->previous;
    r->budget->waiting--;
    r->granted(r->ctx);
}

static void grant(struct reservation *r) {
    struct budget_share *s = share_of(r);
    bool grows = r->wanted > r->bytes;
    s->bytes = s->bytes - r->bytes + r->wanted;
    r->budget->bytes = r->budget->bytes - r->bytes + r->wanted;
    r->bytes = r->wanted;
    if (!is_exhausted(s) || (s->overdraft == r && r->bytes == 0))
        s->overdraft = NULL;
    else if (grows)
        s->overdraft = r;
}

static void grant_waiting(struct budget_share *s) {
    while (s->first != NULL && s->overdraft == NULL) {
        struct reservation *r = s->first;
        grant(r);
        end_wait(r);
    }
}

void budget_set_max(struct budget *b, size_t bytes_max) {
    static const size_t eighths[BUDGET_CLASSES] = {
        [BUDGET_CONSUMER] = 1, [BUDGET_SMALL] = 2, [BUDGET_LARGE] = 5};
    b->bytes_max = bytes_max;
    for (unsigned i = 0; i < BUDGET_CLASSES; i++) {
        struct budget_share *s = &b->shares[i];
        s->bytes_max = bytes_max / 8 * eighths[i];
        if (!is_exhausted(s))
            s->overdraft = NULL;
        grant_waiting(s);
    }
}

void reservation_resize(struct reservation *r, size_t bytes) {
    struct budget_share *s = share_of(r);
    bool was_waiting = reservation_is_waiting(r);
    r->wanted = bytes;
    if (bytes > r->bytes && s->overdraft != NULL && s->overdraft != r) {
        if (!was_waiting)
            enqueue(r);
        return;
    }
    grant(r);
    if (was_waiting)
        end_wait(r);
    grant_waiting(s);
}

bool reservation_is_contended(const struct reservation *r) {
    return r->bytes > 0 && share_of(r)->first != NULL;
}
