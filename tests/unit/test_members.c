/* The limits of a cluster's member list. tests/sim/cluster_membership.c covers joining and removal. */
#include "engine_rig.h"

#include "engine/cluster_members.h"
#include "replica/members.h"
#include "replica/replica.h"

static int64_t read_clock(void *ctx) {
    return *(const int64_t *)ctx;
}

struct leader {
    struct rig rig;
    struct replica replica;
    int64_t clock_ms;
};

static void leader_begin(struct leader *l) {
    *l = (struct leader){0};
    rig_begin(&l->rig);
    l->replica.engine = l->rig.engine;
    l->replica.log = l->rig.log;
    struct node *n = &l->replica.node;
    n->clock_ms = read_clock;
    n->clock_ctx = &l->clock_ms;
    n->role = NODE_LEADS;
    n->answers_until_ms = INT64_MAX;
}

static void pass_time(struct leader *l, int64_t ms) {
    l->clock_ms += ms;
    l->replica.node.report.clock_ms = l->rig.now + l->clock_ms;
    members_turn(&l->replica);
}

/* It replaces the only peer, as if the leader had restarted. */
static void hear_only(struct leader *l, int number) {
    struct node_peer *p = &l->replica.node.peers[0];
    *p = (struct node_peer){
        .sender = 1, .heard_ms = l->clock_ms, .read_position = log_end(l->rig.log)};
    snprintf(p->report.name, sizeof p->report.name, "n%d", number);
}

static void a_full_list_drops_the_member_that_is_absent_longest(void) {
    static struct leader l;
    leader_begin(&l);
    for (int i = 0; i <= NODES_MAX; i++) {
        hear_only(&l, i);
        pass_time(&l, NODE_AWAY_MS + 1);
    }
    struct members members;
    members_get(&l.replica, &members);
    CHECK(members.count == NODES_MAX);
    CHECK(members_find(&members, span_str("n0")) == NULL);
    CHECK(members_find(&members, span_str("n16")) != NULL);
    CHECK(members_find(&members, span_str("n1"))->heard_ms_ago == NODES_MAX * (NODE_AWAY_MS + 1));
    rig_end(&l.rig);
}

static void a_member_that_was_not_heard_since_the_start_may_be_running(void) {
    static struct leader l;
    leader_begin(&l);
    hear_only(&l, 1);
    pass_time(&l, 1);
    l.replica.node.peers[0].sender = 0;
    const struct act act = {.actor = span_str("ann")};
    CHECK(members_remove(&l.replica, l.rig.now, span_str("n1"), &act) == ERR_IN_USE);
    pass_time(&l, NODE_AWAY_MS);
    CHECK(members_remove(&l.replica, l.rig.now, span_str("n1"), &act) == OK);
    rig_end(&l.rig);
}

static void an_unchanged_list_is_not_written_again(void) {
    static struct leader l;
    leader_begin(&l);
    hear_only(&l, 1);
    pass_time(&l, NODE_AWAY_MS + 1);
    CHECK(engine_members(l.rig.engine).n > 0);
    const uint64_t end = log_end(l.rig.log);
    pass_time(&l, 60000);
    CHECK(log_end(l.rig.log) == end);
    rig_end(&l.rig);
}

static void a_leader_stores_no_list_until_it_hears_another_node(void) {
    static struct leader l;
    leader_begin(&l);
    snprintf(l.replica.node.report.name, sizeof l.replica.node.report.name, "n0");
    hear_only(&l, 0);
    pass_time(&l, NODE_REPORT_MS);
    CHECK(engine_members(l.rig.engine).n == 0);
    hear_only(&l, 1);
    pass_time(&l, NODE_REPORT_MS);
    CHECK(engine_members(l.rig.engine).n > 0);
    rig_end(&l.rig);
}

static void an_inherited_member_keeps_the_length_of_its_absence(void) {
    static struct leader l;
    leader_begin(&l);
    members_inherit(&l.replica, span_str("n1"), 60000);
    pass_time(&l, 1000);
    pass_time(&l, 1000);
    struct members members;
    members_get(&l.replica, &members);
    CHECK(members.count == 1 && members.items[0].heard_ms_ago == NODE_AWAY_MS + 62000);
    rig_end(&l.rig);
}

int main(void) {
    RUN(a_full_list_drops_the_member_that_is_absent_longest);
    RUN(a_member_that_was_not_heard_since_the_start_may_be_running);
    RUN(an_unchanged_list_is_not_written_again);
    RUN(a_leader_stores_no_list_until_it_hears_another_node);
    RUN(an_inherited_member_keeps_the_length_of_its_absence);
    return check_done();
}
