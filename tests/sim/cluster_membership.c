/* Nodes join the cluster and are removed from it (replica/members.h). */
#include "sim/cluster.h"

#include "model/triage.h"
#include "replica/members.h"

#include <stdio.h>

#define SETTLE_MS 60000
#define GUEST_NUMBER 7
#define GUEST_NAME "n7"

static enum err try_remove(struct member *leader, const char *name) {
    return members_remove(&leader->replica, member_time(leader), span_str(name),
                          &(struct act){.actor = span_str("ops")});
}

void membership_turn(struct member *leader) {
    struct cluster *c = leader->c;
    if (c->control != BROKEN_MEMBERS_UNSTORED)
        members_turn(&leader->replica);
    if (!c->is_calm && cluster_chance(c, 50)) {
        char name[8];
        snprintf(name, sizeof name, "n%d", (int)rng_below(&c->rng, MEMBERS));
        if (try_remove(leader, name) == OK)
            cluster_note(c, "n%d removes %s", leader->number, name);
    }
}

enum guest_state { GUEST_UNKNOWN, GUEST_LIVE, GUEST_AWAY };

static enum guest_state guest_state(struct member *observer) {
    struct members members;
    members_get(&observer->replica, &members);
    const struct cluster_member *m = members_find(&members, span_str(GUEST_NAME));
    return m == NULL ? GUEST_UNKNOWN : m->is_away ? GUEST_AWAY : GUEST_LIVE;
}

static bool shows(struct member *observer, enum guest_state expected) {
    if (!observer->is_up)
        return false;
    struct members members;
    members_get(&observer->replica, &members);
    size_t live = 0;
    for (size_t i = 0; i < members.count; i++)
        live += !members.items[i].is_away;
    return guest_state(observer) == expected && live == MEMBERS + (expected == GUEST_LIVE) &&
           members.count == MEMBERS + (expected != GUEST_UNKNOWN);
}

/* `guest` may be NULL. */
static void work_with(struct cluster *c, struct member *guest) {
    cluster_work(c);
    if (guest != NULL) {
        member_turn(guest);
        member_write(guest);
    }
}

/* Waits until all regular nodes show that state, and the leader has had time to store it. */
static void await(struct cluster *c, struct member *guest, enum guest_state expected) {
    const int64_t until = c->now + SETTLE_MS;
    for (int i = 0; i < MEMBERS; i++) {
        while (cluster_active_leader(c) == NULL || !shows(&c->members[i], expected)) {
            work_with(c, guest);
            if (c->now > until)
                cluster_fail(c, "n%d does not show the expected members (guest state %d)", i,
                             expected);
        }
    }
    for (const int64_t stored_by = c->now + 3000; c->now < stored_by;)
        work_with(c, guest);
}

void membership_check_complete(struct cluster *c) {
    await(c, NULL, GUEST_UNKNOWN);
}

static void expect_removal(struct cluster *c, enum err expected) {
    const enum err err = try_remove(cluster_active_leader(c), GUEST_NAME);
    if (err != expected)
        cluster_fail(c, "the removal gives \"%s\" instead of \"%s\"", err_text(err),
                     err_text(expected));
}

/* No process survives, and the only one that starts reads the whole topic, with the guest's old reports. It must lead alone (M3). */
static void expect_after_replacement(struct cluster *c, enum guest_state expected) {
    cluster_converge(c, SETTLE_MS);
    for (int i = 0; i < MEMBERS; i++)
        scenario_stop(&c->members[i]);
    struct member *m = &c->members[rng_below(&c->rng, MEMBERS)];
    if (cluster_chance(c, 2))
        scenario_replace_machine(m);
    else
        member_open(m);
    for (const int64_t until = c->now + SETTLE_MS; cluster_active_leader(c) != m;) {
        cluster_work(c);
        if (c->now > until)
            cluster_fail(c, "n%d does not lead without the other members", m->number);
    }
    if (guest_state(m) != expected)
        cluster_fail(c, "n%d shows the guest in state %d instead of %d", m->number, guest_state(m),
                     expected);
    for (int i = 0; i < MEMBERS; i++)
        c->members[i].starts_at = 0;
    await(c, NULL, expected);
}

static void join_and_stop(struct cluster *c) {
    struct member guest;
    member_init(&guest, c, GUEST_NUMBER);
    member_open(&guest);
    await(c, &guest, GUEST_LIVE);
    expect_removal(c, ERR_IN_USE);
    member_release(&guest);
    await(c, NULL, GUEST_AWAY);
}

void scenario_membership(struct cluster *c) {
    c->pauses_compaction = cluster_chance(c, 2);
    expect_removal(c, ERR_INVALID);
    for (int round = 0; round < 2; round++) { /* in the second, a removed node joins again */
        join_and_stop(c);
        scenario_keep(c, 10, 30000);
        scenario_consume(c, 10);
        expect_after_replacement(c, GUEST_AWAY);
        expect_removal(c, OK);
        await(c, NULL, GUEST_UNKNOWN);
        expect_after_replacement(c, GUEST_UNKNOWN);
    }
}
