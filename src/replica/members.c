#include "replica/members.h"

#include "base/json_member.h"
#include "engine/cluster_members.h"
#include "replica/replica.h"

#include <stdio.h>
#include <sys/param.h>

#define CLUSTER_ID_SIZE (2 * LOG_ID_BYTES + 1)

static int64_t now_ms(const struct node *n) {
    return n->clock_ms(n->clock_ctx);
}

/* -- the stored list (FORMAT.md#members) ----------------------------------------------------- */

static void format_cluster_id(const struct replica *r, char ret[static CLUSTER_ID_SIZE]) {
    for (size_t i = 0; i < LOG_ID_BYTES; i++)
        snprintf(ret + 2 * i, 3, "%02x", r->node.judge.log_id[i]);
}

/* NULL if the log has no list, or that of the cluster from which it was copied. */
static struct json *parse_list(const struct replica *r) {
    char id[CLUSTER_ID_SIZE];
    format_cluster_id(r, id);
    struct json *list = json_parse_stored(engine_members(r->engine));
    if (span_equal_str(member_text(list, "cluster"), id))
        return list;
    json_free(list);
    return NULL;
}

/* A member that this process has not heard yet is away, but may be running. */
static bool is_absent(const struct cluster_member *m) {
    return m->is_away && m->heard_ms_ago > NODE_AWAY_MS;
}

static void write_list(const struct replica *r, const struct members *members, struct buf *out) {
    char id[CLUSTER_ID_SIZE];
    format_cluster_id(r, id);
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    member_put_text(&w, "cluster", span_str(id));
    member_put_number(&w, "position", log_end(r->log));
    json_name(&w, "nodes");
    json_begin(&w, '[');
    for (const struct cluster_member *m = members->items; m < members->items + members->count;
         m++) {
        json_begin(&w, '{');
        member_put_text(&w, "name", span_str(m->name));
        member_put_text(&w, "version", span_str(m->version));
        member_put_number(&w, "position", m->position);
        if (is_absent(m))
            member_put_number(&w, "absent_since",
                              (uint64_t)MAX(r->node.report.clock_ms - m->heard_ms_ago, 1));
        json_end(&w, '}');
    }
    json_end(&w, ']');
    json_end(&w, '}');
}

/* Positions are not compared, because storing the list changes them. */
static bool is_stored(const struct json *list, const struct members *members) {
    const struct json *nodes = member_array(list, "nodes");
    if (json_count(nodes) != members->count)
        return false;
    for (size_t i = 0; i < members->count; i++) {
        const struct json *stored = json_at(nodes, i);
        const struct cluster_member *m = &members->items[i];
        if (!span_equal_str(member_text(stored, "name"), m->name) ||
            !span_equal_str(member_text(stored, "version"), m->version) ||
            (json_get(stored, "absent_since") != NULL) != is_absent(m))
            return false;
    }
    return true;
}

/* -- the current members --------------------------------------------------------------------- */

struct cluster_member *members_find(struct members *members, struct span name) {
    for (size_t i = 0; i < members->count; i++) {
        if (span_equal_str(name, members->items[i].name))
            return &members->items[i];
    }
    return NULL;
}

/* In a full list, it replaces the member that was heard least recently. The new member is away until a report is applied to it. */
static struct cluster_member *add_member(const struct node *n, struct members *members,
                                         struct span name) {
    struct cluster_member *m = &members->items[0];
    if (members->count < NODES_MAX) {
        m = &members->items[members->count++];
    } else {
        for (struct cluster_member *other = m; other < members->items + NODES_MAX; other++)
            m = other->heard_ms_ago > m->heard_ms_ago ? other : m;
    }
    *m = (struct cluster_member){.is_away = true, .heard_ms_ago = now_ms(n) - n->started_ms};
    span_copy_utf8(name, sizeof m->name, m->name);
    return m;
}

static void apply_report(const struct node *n, const struct node_peer *p,
                         struct cluster_member *m) {
    snprintf(m->version, sizeof m->version, "%s", p->report.version);
    m->position = p->report.position;
    m->is_away = node_is_away(n, p);
    m->heard_ms_ago = now_ms(n) - p->heard_ms;
    m->peer = p;
}

/* M2 */
static bool follows_list(const struct node_peer *p, const struct json *list) {
    return list == NULL || p->read_position > (uint64_t)member_integer(list, "position", 0);
}

static const struct node_peer *find_peer(const struct node *n, const char *name) {
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (strcmp(p->report.name, name) == 0)
            return p;
    }
    return NULL;
}

static void add_stored_member(const struct node *n, const struct json *list,
                              const struct json *stored, struct members *members) {
    struct cluster_member *m = add_member(n, members, member_text(stored, "name"));
    span_copy_utf8(member_text(stored, "version"), sizeof m->version, m->version);
    m->position = (uint64_t)member_integer(stored, "position", 0);
    m->peer = find_peer(n, m->name);
    const int64_t absent_since = member_integer(stored, "absent_since", 0);
    if (m->peer != NULL && (absent_since <= 0 || follows_list(m->peer, list)))
        apply_report(n, m->peer, m);
    else if (absent_since > 0) /* this clock may be behind the one that stored it */
        m->heard_ms_ago = MAX(n->report.clock_ms - absent_since, NODE_AWAY_MS + 1);
}

static void collect(const struct replica *r, const struct json *list, struct members *ret) {
    const struct node *n = &r->node;
    const struct json *nodes = member_array(list, "nodes");
    ret->count = 0;
    for (size_t i = 0; i < json_count(nodes); i++)
        add_stored_member(n, list, json_at(nodes, i), ret);
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        const struct span name = span_str(p->report.name);
        if (follows_list(p, list) && members_find(ret, name) == NULL)
            apply_report(n, p, add_member(n, ret, name));
    }
    for (size_t i = 0; list == NULL && i < r->inherited_count && ret->count < NODES_MAX; i++) {
        const struct inherited_member *m = &r->inherited[i];
        if (members_find(ret, span_str(m->name)) == NULL)
            add_member(n, ret, span_str(m->name))->heard_ms_ago = now_ms(n) - m->heard_ms;
    }
}

void members_get(const struct replica *r, struct members *ret) {
    struct json *list = parse_list(r);
    collect(r, list, ret);
    json_free(list);
}

void members_inherit(struct replica *r, struct span name, int64_t missing_ms) {
    if (engine_members(r->engine).n > 0 || r->inherited_count == NODES_MAX)
        return;
    struct inherited_member *m = &r->inherited[r->inherited_count++];
    span_copy_utf8(name, sizeof m->name, m->name);
    m->heard_ms = now_ms(&r->node) - MAX(missing_ms, 0) - NODE_AWAY_MS;
}

/* -- changes --------------------------------------------------------------------------------- */

static void mark_removed_peers(struct node *n, struct members *members) {
    for (struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++)
        p->is_removed = members_find(members, span_str(p->report.name)) == NULL;
}

static bool has_other_member(const struct node *n, const struct members *members) {
    for (size_t i = 0; i < members->count; i++) {
        if (strcmp(members->items[i].name, n->report.name) != 0)
            return true;
    }
    return false;
}

static void store_if_changed(struct replica *r) {
    struct json *list = parse_list(r);
    struct members members;
    collect(r, list, &members);
    mark_removed_peers(&r->node, &members);
    const bool is_needed = list != NULL || has_other_member(&r->node, &members); /* M1 */
    if (is_needed && !is_stored(list, &members)) {
        struct buf text = {.max = SIZE_MAX};
        write_list(r, &members, &text);
        (void)!engine_set_members(r->engine, buf_span(&text)); /* the next call tries again */
        buf_release(&text);
    }
    json_free(list);
}

void members_turn(struct replica *r) {
    struct node *n = &r->node;
    const int64_t now = now_ms(n);
    const bool is_due = n->has_new_peer || now >= r->members_due_ms;
    if (!is_due || !node_may_answer(n)) /* without Kafka, every member looks absent */
        return;
    n->has_new_peer = false;
    r->members_due_ms = now + NODE_REPORT_MS;
    store_if_changed(r);
}

enum err members_remove(struct replica *r, int64_t now, struct span name, const struct act *act) {
    struct members members;
    members_get(r, &members);
    struct cluster_member *m = members_find(&members, name);
    if (m == NULL)
        return ERR_INVALID;
    if (!is_absent(m))
        return ERR_IN_USE;
    members.count--;
    memmove(m, m + 1, (size_t)(members.items + members.count - m) * sizeof *m);
    struct buf text = {.max = SIZE_MAX};
    write_list(r, &members, &text);
    const enum err err = engine_remove_member(r->engine, now, buf_span(&text), name, act);
    buf_release(&text);
    if (err == OK)
        mark_removed_peers(&r->node, &members);
    return err;
}
