/* N9: a node beside one of a release that is too old, on a topic in memory. */
#include "base/le.h"
#include "check.h"
#include "replica/node.h"

#include <assert.h>

#define SEGMENT ((uint64_t)256 * 1024)
#define RECORDS_MAX 2000

static struct { struct buf key, value; } records[RECORDS_MAX];
static int64_t record_count, now;

struct member {
    struct node node;
    int64_t next;
    bool is_running, has_seen_end;
    const char *failure;
};
static struct member members[3];

static bool send(void *self, struct span key, struct span value) {
    (void)self;
    assert(record_count < RECORDS_MAX);
    buf_init(&records[record_count].key, SIZE_MAX);
    buf_init(&records[record_count].value, SIZE_MAX);
    buf_add_span(&records[record_count].key, key);
    buf_add_span(&records[record_count++].value, value);
    return true;
}

static void read_from(void *self, int64_t offset) {
    ((struct member *)self)->next = offset < 0 ? 0 : offset;
}

static enum carrier_got next(void *self, struct carried *ret) {
    struct member *m = self;
    if (m->next == record_count) {
        const bool was_said = m->has_seen_end;
        m->has_seen_end = true;
        return was_said ? CARRIER_NOTHING : CARRIER_END;
    }
    m->has_seen_end = false;
    *ret = (struct carried){m->next, buf_span(&records[m->next].key),
                            buf_span(&records[m->next].value)};
    m->next++;
    /* Releases before 0.11 have no rule about their peers, and those up to 0.11 refuse a newer header. */
    if (m->node.report.format < NODE_FORMAT_MIN)
        m->node.joined = UINT64_MAX;
    const bool is_refused = m->node.report.format <= 11 && le_get16(ret->key.p + 4) > 1;
    return is_refused ? CARRIER_FAILED : CARRIER_RECORD;
}

static const char *failure_text(void *self) {
    (void)self;
    return "upgrade this one";
}

static int64_t clock_ms(void *ctx) {
    (void)ctx;
    return now;
}

static struct member *start(size_t index, uint8_t format) {
    static const struct carrier_calls calls = {
        .send = send, .read_from = read_from, .next = next, .trouble = failure_text};
    struct member *m = &members[index];
    node_release(&m->node);
    *m = (struct member){.node = {.carrier = {&calls, m}}, .is_running = true};
    node_introduce(&m->node, (char[]){(char)('a' + index), 0}, (uint64_t)(now + 1) * 8 + 2 * index);
    m->node.clock_ms = clock_ms;
    m->node.report.format = format;
    node_start(&m->node, index);
    return m;
}

static void run(int64_t ms) {
    for (const int64_t end = now + ms; now < end; now += 100) {
        for (struct member *m = members; m < members + 3; m++) {
            struct node_news news;
            for (enum node_event event;
                 m->is_running && (event = node_next(&m->node, &news)) != NODE_NOTHING;) {
                if (event == NODE_FAILED) {
                    m->is_running = false;
                    m->failure = news.why;
                }
            }
            if (m->is_running)
                (void)node_turn(&m->node);
        }
    }
}

/* Returns the leader of a new cluster. */
static struct member *begin(uint8_t format) {
    struct member *founder = start(0, format);
    node_found(&founder->node, (const uint8_t *)"0123456789abcdef", SEGMENT, SEGMENT, SEGMENT);
    now += 100;
    struct member *leader = start(0, format);
    run(5000);
    CHECK(leader->node.role == NODE_LEADS);
    return leader;
}

static void end(void) {
    for (struct member *m = members; m < members + 3; m++) {
        node_release(&m->node);
        *m = (struct member){0};
    }
    for (; record_count > 0; record_count--) {
        buf_release(&records[record_count - 1].key);
        buf_release(&records[record_count - 1].value);
    }
}

static void a_node_does_not_join_an_old_leader(void) {
    for (uint8_t format = 0; format <= 10; format += 10) {
        const struct member *leader = begin(format), *upgraded = start(1, 12);
        run(3000);
        CHECK(!upgraded->is_running &&
              strstr(upgraded->failure, "the leader runs a release before 0.11") != NULL);
        CHECK(leader->is_running && leader->node.role == NODE_LEADS);
        end();
    }
}

static void it_takes_over_from_old_nodes_that_have_stopped(void) {
    begin(10)->is_running = false;
    const struct member *upgraded = start(1, 12);
    run(5000);
    CHECK(upgraded->is_running && upgraded->node.role == NODE_LEADS);
    end();
}

static void an_old_node_is_stopped_and_the_others_go_on(void) {
    const struct member *leader = begin(12), *standby = start(1, 12), *old = start(2, 10);
    run(3000);
    CHECK(!old->is_running && strcmp(old->failure, "upgrade this one") == 0);
    CHECK(leader->is_running && leader->node.role == NODE_LEADS && standby->is_running);
    const struct member *upgraded = start(2, 12);
    run(3000);
    CHECK(upgraded->is_running && node_can_succeed(&leader->node, &leader->node.peers[2]));
    end();
}

static void the_previous_release_is_not_stopped_with_it(void) {
    const struct member *leader = begin(12), *previous = start(1, 11);
    run(2000);
    const struct member *old = start(2, 10);
    run(3000);
    CHECK(previous->is_running && node_can_succeed(&leader->node, &leader->node.peers[1]));
    CHECK(old->is_running && !node_can_succeed(&leader->node, &leader->node.peers[2]));
    start(1, 12);
    run(3000);
    CHECK(!old->is_running);
    end();
}

int main(void) {
    RUN(a_node_does_not_join_an_old_leader);
    RUN(it_takes_over_from_old_nodes_that_have_stopped);
    RUN(an_old_node_is_stopped_and_the_others_go_on);
    RUN(the_previous_release_is_not_stopped_with_it);
    return check_done();
}
