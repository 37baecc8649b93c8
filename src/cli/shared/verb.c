#include "cli/shared/verb.h"

#include <stdio.h>

const struct column verb_columns[VERB_COLUMN_COUNT] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "STATUS", .member = "status"},
    {.title = "RETRIES", .member = "retry_count", .is_right = true, .spare = 1},
    {.title = "RETRY AFTER", .member = "retry_after"},
    {.title = "LEASE UNTIL", .member = "lease_expires_at", .spare = 2},
    {.title = "ERROR", .member = "last_error", .width_max = 80},
};

void verb_begin(struct verb *v, const struct cli *cli, const char *queue) {
    v->queue = queue;
    v->failure = -1;
    out_begin(&v->out, cli, true, v->columns, v->column_count);
}

bool verb_do(struct verb *v, struct remote *r, const struct input_id *id) {
    char what[300];
    if (v->before)
        v->before(r, v->queue, id->id);
    remote_begin_queue(r, v->queue);
    buf_printf(&r->path, "/messages/%llu", (unsigned long long)id->id);
    v->write(r, id);
    (void)snprintf(what, sizeof what, "%s %llu", v->queue, (unsigned long long)id->id);
    int code = remote_call(r, v->method, what);
    if (code < 0 && v->after)
        v->after(r);
    if (code < 0)
        out_item(&v->out, r->reply);
    else if (v->failure < 0)
        v->failure = code;
    out_flush_many(&v->out);
    return code != CLI_UNREACHABLE && code != CLI_DENIED;
}

int verb_end(struct verb *v) {
    return out_finish_list(&v->out, v->failure);
}

int verb_run(struct verb *v, const struct cli *cli, char **args) {
    struct input_ids ids;
    struct input_id id;
    int got, code = input_ids_init(&ids, cli, args + 1);
    if (code >= 0)
        return code;
    verb_begin(v, cli, args[0]);
    do {
        got = input_ids_next(&ids, cli, &id);
    } while (got > 0 && verb_do(v, cli->remote, &id));
    if (got < 0 && v->failure < 0)
        v->failure = CLI_USAGE;
    input_ids_release(&ids);
    return verb_end(v);
}
