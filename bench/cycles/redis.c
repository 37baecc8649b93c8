/* Redis Streams: XADD, XREADGROUP, XACK. Each connection is a consumer of one group. Acknowledged entries are not deleted. */
#include "../resp.h"
#include "cycle.h"
#include "turns.h"

#include <stdio.h>

#define GROUP "workers"

/* The bulk strings of a reply to XREADGROUP with one entry */
enum { BULK_STREAM, BULK_ID, BULK_FIELD, BULK_VALUE, BULKS };

static void encode_add(struct span payload, struct buf *out) {
    buf_add_str(out, "*5\r\n");
    resp_add_words(out, 4, (const char *[]){"XADD", cycle.queue, "*", "d"});
    resp_add_bulk(out, payload);
}

static void add_entry(struct buf *out) {
    buf_add_span(out, cycle_next_message());
}

static void keep_bulk(void *ctx, unsigned i, struct span bulk) {
    if (i < BULKS)
        ((struct span *)ctx)[i] = bulk;
}

static bool parse_replies(struct span bytes, unsigned count, struct span ret_bulks[BULKS]) {
    bool is_failure = false;
    enum load_verdict verdict = resp_walk(bytes, count, &is_failure, keep_bulk, ret_bulks);
    if (is_failure || verdict == LOAD_BROKEN)
        cycle_fail("a command failed", bytes);
    return verdict == LOAD_TURN;
}

static bool on_reply(unsigned connection, enum step step, struct span bytes, struct buf *next) {
    struct span bulks[BULKS] = {0};
    if (!parse_replies(bytes, 1, bulks))
        return false;
    if (step == STEP_SEND) {
        char name[16];
        snprintf(name, sizeof name, "w%u", connection);
        resp_add_command(next, 9,
                         (const char *[]){"XREADGROUP", "GROUP", GROUP, name, "COUNT", "1",
                                          "STREAMS", cycle.queue, ">"});
    } else if (step == STEP_RECEIVE) {
        cycle_receive(bulks[BULK_VALUE]);
        buf_add_str(next, "*4\r\n");
        resp_add_words(next, 3, (const char *[]){"XACK", cycle.queue, GROUP});
        resp_add_bulk(next, bulks[BULK_ID]);
    }
    return true;
}

static bool is_created(struct span replies) {
    return parse_replies(replies, 2, (struct span[BULKS]){0});
}

void run_redis(void) {
    cycle_require(cycle.batch == 1, "redis does not support --batch");
    cycle_prepare(encode_add, false);
    char create[256];
    snprintf(create, sizeof create, "DEL %s\r\nXGROUP CREATE %s " GROUP " $ MKSTREAM\r\n",
             cycle.queue, cycle.queue);
    turns_request_once(span_str(create), is_created);
    turns_run(&(struct turns){.send = add_entry, .reply = on_reply});
}
