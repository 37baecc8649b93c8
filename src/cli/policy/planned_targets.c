#include "cli/policy/planned_targets.h"

#include "model/policy/dead_target.h"

#include <stdio.h>

struct lookup {
    const struct policy_file *file;
    struct remote remote;
    struct policy_texts texts;
    struct buf memory;  /* of the texts */
    bool is_incomplete; /* a queue could not be read */
};

static const struct policy_texts *find_texts(void *ctx, struct span queue) {
    struct lookup *l = ctx;
    const struct policy_entry *e = policy_file_find(l->file, queue);
    if (e != NULL && e->is_accepted)
        return &e->texts;
    char name[LIMIT_QUEUE_NAME + 1];
    (void)snprintf(name, sizeof name, "%.*s", (int)queue.n, (const char *)queue.p);
    remote_begin_queue(&l->remote, name);
    remote_run(&l->remote, "GET", 0);
    if (l->remote.status == 404)
        return NULL;
    struct field_errors errors = {0};
    (void)policy_from_json(json_get(l->remote.reply, "policy"), &errors, &l->memory, &l->texts);
    if (remote_is_success(&l->remote) && errors.count == 0)
        return &l->texts;
    l->is_incomplete = true;
    return NULL;
}

/* The server checks the target last, so it has found no other error. */
static bool refuses_only_target(const struct remote *r) {
    static const char *const titles[] = {"targets form a cycle", "target refused", NULL};
    return r->status == 409 && span_is_one_of(reply_text(r->reply, "title"), titles);
}

bool planned_targets_accept(const struct remote *dry_run, const struct policy_file *file,
                            const struct policy_entry *e, enum err *ret_conflict) {
    const bool is_accepted = remote_is_success(dry_run);
    if (!is_accepted && !refuses_only_target(dry_run))
        return false;
    if (e->texts.target.n == 0)
        return is_accepted;
    struct lookup l = {.file = file, .memory.max = SIZE_MAX};
    remote_init(&l.remote, dry_run->cli);
    *ret_conflict =
        dead_target_check(span_str(e->queue), e->texts.target, LIMIT_QUEUES, find_texts, &l);
    remote_release(&l.remote);
    buf_release(&l.memory);
    return *ret_conflict == OK && (is_accepted || !l.is_incomplete);
}
