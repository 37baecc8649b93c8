#include "replica/node.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/logging.h"
#include "base/mem.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define BEATS_AHEAD 3 /* one may overtake something */
#define READ_MOST 16  /* segments that a node that is behind keeps from being trimmed */

static int64_t now_ms(const struct node *n) {
    return n->clock_ms(n->clock_ctx);
}

static bool has_won(const struct node *n) {
    return n->role == NODE_LEADS || n->role == NODE_REPUBLISHES;
}

static uint64_t known_end(const struct node *n) {
    return n->local_end > n->judge.whole ? n->local_end : n->judge.whole;
}

bool node_is_eligible(const struct node *n) {
    return n->judge.is_begun && !n->is_incomplete && !n->report.is_hung &&
           n->judge.whole >= n->init_end && known_end(n) >= n->gap_end;
}

static enum failover_reason claim_reason(const struct node *n, const struct node_peer *leader) {
    if (n->judge.epoch <= 1) /* that of `nixie cluster init` */
        return FAILOVER_INITIAL;
    if (n->resignation != FAILOVER_NONE)
        return n->resignation;
    if (n->judge.leader == 0)
        return FAILOVER_RESIGNED;
    return leader != NULL && strcmp(leader->report.name, n->report.name) == 0 ? FAILOVER_RESTART
                                                                              : FAILOVER_TIMEOUT;
}

/* A longer timeout is pointless unless another node may still be leading. */
static int64_t election_timeout_ms(const struct node *n, const struct node_peer *leader) {
    return n->election_timeout_ms > NODE_PATIENCE_MS && claim_reason(n, leader) == FAILOVER_TIMEOUT
               ? n->election_timeout_ms
               : NODE_PATIENCE_MS;
}

static bool has_other_successor(const struct node *n, const struct node_peer *leader) {
    return leader != NULL && leader->report.successor[0] != '\0' &&
           strcmp(leader->report.successor, n->report.name) != 0;
}

/* N2: of those that wait, one is first. The leader's successor goes before the others, and one without room after them. */
static void wait_anew(struct node *n) {
    const struct node_peer *leader = node_leader(n);
    n->heard_ms = now_ms(n);
    n->patience_ms =
        election_timeout_ms(n, leader) + (int64_t)rng_below(&n->rng, NODE_PATIENCE_MS / 2);
    if (has_other_successor(n, leader))
        n->patience_ms += NODE_PATIENCE_MS;
    if (n->report.is_full)
        n->patience_ms += NODE_PATIENCE_MS;
    if (n->heard_ms < n->grace_until_ms)
        n->patience_ms += n->grace_until_ms - n->heard_ms;
}

static int64_t awake_ms(void *ctx) {
    (void)ctx;
    return clock_awake_ms();
}

void node_introduce(struct node *n, const char *name, uint64_t seed) {
    n->clock_ms = awake_ms;
    n->me = seed | 1;
    snprintf(n->report.name, sizeof n->report.name, "%s", name);
    snprintf(n->report.version, sizeof n->report.version, "%s", NIXIE_VERSION);
}

void node_start(struct node *n, uint64_t seed) {
    rng_seed(&n->rng, seed);
    buf_init(&n->part, SIZE_MAX);
    struct judge *j = &n->judge;
    n->started_ms = now_ms(n);
    n->joined = UINT64_MAX;
    n->knows_log_id = j->is_begun && j->end % j->segment_bytes != 0;
    n->is_scanning = j->next == 0;
    if (n->is_scanning) {
        j->is_begun = false;
        j->end = j->whole = 0;
        n->grace_until_ms = n->knows_log_id ? now_ms(n) + NODE_RESCAN_GRACE_MS : 0;
    }
    n->awaits_anchor = n->anchor != 0;
    wait_anew(n);
    n->carrier.calls->read_from(n->carrier.self, n->is_scanning ? -1 : j->next - n->awaits_anchor);
}

void node_release(struct node *n) {
    buf_release(&n->part);
    free(n->marks);
}

/* -- sending --------------------------------------------------------------------------------- */

static void send(struct node *n, struct postmark *e, struct span value) {
    memcpy(e->log_id, n->judge.log_id, LOG_ID_BYTES);
    e->segment_bytes = n->judge.segment_bytes;
    e->sender = n->me;
    e->sent_ms = now_ms(n);
    uint8_t key[POSTMARK_BYTES];
    postmark_put(key, e, value);
    if (!n->carrier.calls->send(n->carrier.self, span_of(key, sizeof key), value) &&
        e->kind == POSTMARK_DATA)
        n->has_lost = true;
}

static struct postmark control_postmark(const struct node *n, uint8_t kind, uint64_t epoch) {
    struct postmark e = {.kind = kind,
                         .epoch = epoch,
                         .position = kind == POSTMARK_BEAT ? n->out_end : n->judge.end,
                         .chain = n->judge.chain,
                         .seen = n->judge.last,
                         .init_end = kind == POSTMARK_CLAIM && epoch == 1 ? n->init_end : 0};
    if (kind == POSTMARK_REPORT) {
        e.joined = n->joined;
        e.flags = n->has_gap && !n->is_scanning && !n->is_incomplete ? REPORT_GAP : 0;
    }
    return e;
}

static void send_control(struct node *n, uint8_t kind, uint64_t epoch, struct span value) {
    struct postmark e = control_postmark(n, kind, epoch);
    send(n, &e, value);
}

static void send_report(struct node *n, uint8_t kind, uint64_t epoch) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    n->report.is_incomplete = !node_is_eligible(n);
    report_put(&text, &n->report);
    send_control(n, kind, epoch, buf_span(&text));
    buf_release(&text);
}

void node_send(struct node *n, uint64_t position, struct span bytes, uint8_t flags) {
    struct postmark e = {.kind = POSTMARK_DATA,
                         .flags = flags,
                         .epoch = n->out_epoch,
                         .position = position,
                         .chain = n->out_chain};
    n->out_chain = chain_add(n->out_chain, bytes);
    send(n, &e, bytes);
    n->out_end = piece_end(position, bytes.n, flags, n->judge.segment_bytes);
}

void node_resign(struct node *n, const char *successor, enum failover_reason reason) {
    assert(n->role == NODE_LEADS);
    n->has_resigned = true;
    n->report.resignation = reason;
    send_report(n, POSTMARK_REPORT,
                n->judge.epoch); /* a successor that has just started lacks its clock */
    send_control(n, POSTMARK_RESIGN, n->judge.epoch, span_str(successor));
}

void node_found(struct node *n, const uint8_t log_id[LOG_ID_BYTES], uint64_t segment_bytes,
                uint64_t position, uint64_t end) {
    struct judge *j = &n->judge;
    assert(!j->is_begun);
    *j = (struct judge){.segment_bytes = segment_bytes, .end = position, .last = -1};
    memcpy(j->log_id, log_id, LOG_ID_BYTES);
    n->init_end = end;
    send_report(n, POSTMARK_CLAIM, 1);
    n->out_epoch = 1;
    n->out_chain = 0;
    n->out_end = position;
}

int64_t node_turn(struct node *n) {
    int64_t now = now_ms(n);
    /* Who comes back to a topic that was made anew has to see that first: others read what it sends. */
    if (!n->judge.is_begun || !n->has_read)
        return now + NODE_BEAT_MS;
    if (now - n->report_ms >= NODE_REPORT_MS) {
        n->report_ms = now;
        send_report(n, POSTMARK_REPORT, n->judge.epoch);
    }
    if (has_won(n) && now - n->beat_ms >= NODE_BEAT_MS) {
        n->beat_ms = now;
        send_control(n, POSTMARK_BEAT, n->judge.epoch, (struct span){0});
    }
    bool may_claim = !has_won(n) && n->is_at_end && node_is_eligible(n);
    if (may_claim && now - n->heard_ms >= n->patience_ms) {
        n->role = NODE_CLAIMS;
        n->claim_reason = claim_reason(n, node_leader(n));
        send_report(n, POSTMARK_CLAIM, n->judge.epoch + 1);
        wait_anew(n); /* a claim that never comes back is repeated */
    }
    int64_t due = n->report_ms + NODE_REPORT_MS;
    int64_t next = has_won(n)  ? n->beat_ms + NODE_BEAT_MS
                   : may_claim ? n->heard_ms + n->patience_ms
                               : due;
    return next < due ? next : due;
}

/* -- others ---------------------------------------------------------------------------------- */

bool node_is_away(const struct node *n, const struct node_peer *p) {
    return now_ms(n) - p->heard_ms > NODE_AWAY_MS;
}

bool node_can_succeed(const struct node *n, const struct node_peer *p) {
    return p->sender != n->me && !node_is_away(n, p) && !p->report.is_incomplete &&
           p->report.format >= NODE_FORMAT_MIN;
}

static bool has_better_disk(const struct report *a, const struct report *b) {
    return a->is_full != b->is_full ? b->is_full : a->disk_wait_ms < b->disk_wait_ms;
}

/* The factor of two keeps nodes with equally slow disks from passing the role around. The resignation is not awaited: if
 * it is lost, the missing heartbeats start an election. */
bool node_step_down(struct node *n, int64_t wait_ms) {
    const struct report *best = NULL;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (!node_can_succeed(n, p) || p->report.disk_wait_ms >= wait_ms / 2)
            continue;
        if (strcmp(p->report.name, n->report.successor) == 0) {
            best = &p->report;
            break;
        }
        if (best == NULL || has_better_disk(&p->report, best))
            best = &p->report;
    }
    if (best == NULL)
        return false;
    log_warn("cluster: node %s has a hung disk and hands over to %s", n->report.name, best->name);
    node_resign(n, best->name, FAILOVER_DISK_HUNG);
    n->role = NODE_FOLLOWS;
    return true;
}

/* That of the name, a free one, or the one that was heard last before all others. */
static struct node_peer *peer_for(struct node *n, const char *name) {
    struct node_peer *oldest = &n->peers[0];
    for (struct node_peer *p = n->peers; p < n->peers + NODES_MAX; p++) {
        if (p->sender == 0 || strcmp(p->report.name, name) == 0)
            return p;
        if (p->heard_ms < oldest->heard_ms)
            oldest = p;
    }
    return oldest;
}

static void hear_report(struct node *n, const struct postmark *e, const struct report *r) {
    if (e->sender != n->me && r->position > known_end(n))
        wait_anew(n); /* N6 */
    struct node_peer *p = peer_for(n, r->name);
    if (p->sender != 0 && p->sender == n->judge.leader && p->sender != e->sender)
        return; /* a second process with the leader's name does not displace it */
    if (e->sender == n->judge.leader)
        n->resignation = r->resignation;
    n->has_new_peer |= p->sender != e->sender || p->is_removed;
    p->sender = e->sender;
    p->heard_ms = now_ms(n);
    p->report = *r;
    p->read_position = n->judge.whole;
    p->is_removed = false;
    /* A report that follows this node's own is about as old as that was on arrival. */
    if (e->sender == n->me)
        n->report_lag_ms = 1 + p->heard_ms - e->sent_ms;
    p->clock_base_ms =
        r->clock_ms && n->report_lag_ms ? r->clock_ms + n->report_lag_ms - p->heard_ms : 0;
}

/* True if a running process that joined earlier has this node's name. A late report of this node's previous process
 * is no conflict: that process cannot have read anything written after this one joined. */
static bool is_name_taken(struct node *n, const struct postmark *e, const struct report *r,
                          int64_t offset) {
    if (e->sender == n->me && n->joined == UINT64_MAX)
        n->joined = (uint64_t)offset + 1;
    if (e->sender == n->me || e->seen < 0 || (uint64_t)e->seen < n->joined ||
        strcmp(r->name, n->report.name) != 0)
        return false;
    if (e->joined < n->joined)
        return true;
    if (n->duplicate != e->sender)
        log_warn(
            "cluster: a second node has joined with the name %s; each node needs a unique name",
            r->name);
    n->duplicate = e->sender;
    return false;
}

#define LAST_FORMAT_WITHOUT_HEADER_V2 11 /* its nodes refuse header version 2 */

/* N9, for a leader. Release 0.11 would exit too, so the refusal waits until no such node is running. */
static void refuse_old_node(struct node *n, const struct postmark *e, const struct report *r) {
    if (n->refused != e->sender)
        log_warn("cluster: node %s runs version %s, but the cluster needs " NODE_RELEASE_MIN
                 " or later; stop it and upgrade it",
                 r->name, r->version);
    n->refused = e->sender;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++)
        if (p->report.format == LAST_FORMAT_WITHOUT_HEADER_V2 && !node_is_away(n, p))
            return;
    struct postmark beat = control_postmark(n, POSTMARK_BEAT, n->judge.epoch);
    beat.refuses_old_nodes = true;
    send(n, &beat, (struct span){0});
}

const struct node_peer *node_leader(const struct node *n) {
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        if (p->sender == n->judge.leader)
            return p;
    }
    return NULL;
}

static void mark(struct node *n, const struct postmark *e, int64_t offset) {
    if (n->mark_count == n->mark_cap) {
        n->mark_cap = n->mark_cap > 0 ? n->mark_cap * 2 : 16;
        n->marks = mem_grow(n->marks, n->mark_cap * sizeof *n->marks);
    }
    n->overhead_bytes = 0;
    uint64_t segment = e->position / n->judge.segment_bytes;
    /* Its first piece may have come before, from a leader that did not finish it. */
    while (n->mark_count > 0 && n->marks[n->mark_count - 1].segment >= segment)
        n->mark_count--;
    n->marks[n->mark_count++] = (struct node_mark){.segment = segment, .offset = offset};
}

void node_trim(struct node *n, uint64_t oldest_segment) {
    uint64_t keep = oldest_segment;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        /* It restarts a little before that. */
        uint64_t needed = p->report.position / n->judge.segment_bytes;
        needed -= needed > 0;
        if (!node_is_away(n, p) && !p->report.is_full && needed < keep &&
            needed + READ_MOST >= oldest_segment)
            keep = needed;
    }
    size_t gone = 0;
    while (gone < n->mark_count && n->marks[gone].segment < keep)
        gone++;
    if (gone == 0 || gone == n->mark_count || n->marks[gone].segment != keep)
        return;
    n->carrier.calls->trim(n->carrier.self, n->marks[gone].offset);
    n->mark_count -= gone;
    memmove(n->marks, n->marks + gone, n->mark_count * sizeof *n->marks);
}

/* -- reading --------------------------------------------------------------------------------- */

bool node_may_answer(const struct node *n) {
    return n->role == NODE_LEADS && !n->has_resigned && now_ms(n) < n->answers_until_ms;
}

static enum node_event fail(struct node_news *ret, const char *why) {
    ret->why = why;
    return NODE_FAILED;
}

static enum node_event deposed(struct node *n) {
    n->role = NODE_FOLLOWS; /* it answers nobody */
    return NODE_DEPOSED;
}

static enum node_event resync(struct node *n) {
    n->role = NODE_FOLLOWS;
    return NODE_RESYNC;
}

/* N6 */
static enum node_event lead_if_published(struct node *n) {
    n->role = n->judge.whole < n->local_end ? NODE_REPUBLISHES : NODE_LEADS;
    return n->role == NODE_LEADS ? NODE_WON : NODE_NOTHING;
}

static enum node_event on_claim(struct node *n, const struct postmark *e) {
    buf_clear(&n->part);
    if (has_won(n))
        return deposed(n);
    n->role = NODE_FOLLOWS;
    if (e->epoch == 1)
        n->init_end = e->init_end;
    if (n->out_epoch != n->judge.epoch) { /* who founds a log has begun to send */
        n->out_epoch = n->judge.epoch;
        n->out_chain = n->judge.chain;
        n->out_end = n->judge.end;
    }
    return e->sender == n->me ? lead_if_published(n) : NODE_NOTHING;
}

static enum node_event on_resign(struct node *n, struct span successor) {
    if (has_won(n))
        return deposed(n);
    if (span_equal_str(successor, n->report.name))
        n->patience_ms = 0;
    return NODE_NOTHING;
}

/* What follows the log gets whole frames only. */
static enum node_event on_data(struct node *n, const struct postmark *e, struct span value,
                               struct node_news *ret) {
    bool is_whole = e->flags & PIECE_WHOLE;
    if (n->role == NODE_REPUBLISHES)
        return lead_if_published(n);
    if (n->role == NODE_LEADS) {
        ret->position = n->judge.whole;
        return is_whole ? NODE_CONFIRMED : NODE_NOTHING;
    }
    if (n->part.n == 0) {
        n->part_position = e->position;
        if (is_whole) {
            *ret = (struct node_news){.position = e->position, .frames = value};
            return NODE_FRAMES;
        }
    }
    buf_add_span(&n->part, value);
    if (!is_whole)
        return NODE_NOTHING;
    *ret = (struct node_news){.position = n->part_position, .frames = buf_span(&n->part)};
    return NODE_FRAMES;
}

/* N5 */
static bool has_lost_write(struct node *n, const struct postmark *e, enum record_verdict verdict) {
    if (!has_won(n) || e->sender != n->me || e->epoch != n->judge.epoch)
        return false;
    if (e->kind == POSTMARK_DATA)
        return verdict == VERDICT_VOID && e->position >= n->judge.end;
    if (e->kind == POSTMARK_BEAT)
        n->beats_ahead = e->position > n->judge.end ? n->beats_ahead + 1 : 0;
    return n->beats_ahead == BEATS_AHEAD;
}

/* -- records that the topic lost (N7) -------------------------------------------------------- */

/* True if the sender had read something that this reader did not find before the record. */
static bool shows_loss(const struct judge *j, const struct postmark *e) {
    return j->is_begun && e->kind != POSTMARK_DATA &&
           (e->seen > j->last ||
            (e->kind == POSTMARK_REPORT && e->epoch == j->epoch && e->position > j->end));
}

static bool asks_for_rescan(const struct node *n, const struct postmark *e) {
    return e->kind == POSTMARK_REPORT && (e->flags & REPORT_GAP) && e->seen >= n->gap_closed;
}

static void open_gap(struct node *n, const struct postmark *e, const struct report *r) {
    uint64_t confirmed = r->position < e->position ? r->position : e->position;
    n->has_gap = true;
    if (confirmed > n->gap_end)
        n->gap_end = confirmed;
    if (e->kind == POSTMARK_BEAT)
        wait_anew(n); /* N3: that leader has not noticed the loss, and still holds its lease */
}

/* Of an accepted record. */
static bool closes_gap(const struct node *n, const struct postmark *e) {
    const struct judge *j = &n->judge;
    return e->kind == POSTMARK_DATA
               ? j->whole >= n->gap_end
               : e->kind == POSTMARK_BEAT && e->chain == j->chain && e->position == j->end;
}

static enum node_event check_anchor(struct node *n, const struct carried *c) {
    n->awaits_anchor = false;
    return c->offset == n->judge.next - 1 && hash64(c->key, 0) == n->anchor ? NODE_NOTHING
                                                                            : resync(n);
}

/* -- one after the other ---------------------------------------------------------------------- */

static enum node_event skip_foreign(struct node *n, const struct carried *c) {
    /* Without an anchor, a record of another log may mean that the whole topic was replaced. */
    if (!n->is_scanning && n->judge.is_begun && n->anchor == 0 && postmark_is_of_log(c->key, NULL))
        return resync(n);
    uint64_t count = ++n->foreign_records;
    if ((count & (count - 1)) == 0) /* powers of two, to bound the output */
        log_warn("cluster: skipped a foreign record at offset %" PRId64 " of the topic (%" PRIu64
                 " so far); only this cluster's nodes should write to it",
                 c->offset, count);
    return NODE_NOTHING;
}

static enum node_event on_accepted(struct node *n, const struct postmark *e,
                                   const struct carried *c, struct node_news *ret) {
    wait_anew(n);
    n->has_read = true;
    if (e->sender == n->me)
        n->answers_until_ms = e->sent_ms + NODE_LEASE_MS;
    if (e->kind == POSTMARK_DATA && e->position % n->judge.segment_bytes == 0)
        mark(n, e, c->offset);
    return e->kind == POSTMARK_DATA     ? on_data(n, e, c->value, ret)
           : e->kind == POSTMARK_CLAIM  ? on_claim(n, e)
           : e->kind == POSTMARK_RESIGN ? on_resign(n, c->value)
                                        : NODE_NOTHING;
}

static enum node_event on_record(struct node *n, const struct carried *c, struct node_news *ret) {
    struct judge *j = &n->judge;
    if (!postmark_is_of_log(c->key, j->is_begun || n->knows_log_id ? j->log_id : NULL))
        return skip_foreign(n, c);
    struct postmark e;
    enum err err = postmark_get(c->key, c->value, &e);
    if (err == ERR_VERSION)
        return fail(ret, "another node is of a newer version: upgrade this one");
    if (err != OK)
        return fail(ret,
                    "a record in the topic is damaged (see docs/operations/cluster-recovery.md)");
    bool is_loss = shows_loss(j, &e);
    enum record_verdict verdict = judge_record(j, c->offset, &e, c->value);
    if (verdict == VERDICT_FOREIGN)
        return skip_foreign(n, c);
    is_loss |= verdict == VERDICT_LACKS;
    if (verdict == VERDICT_BACK ||
        (!n->is_scanning && !n->has_gap && (is_loss || asks_for_rescan(n, &e))))
        return resync(n);
    n->has_orphans |= !j->is_begun;
    if (j->next == c->offset + 1)
        n->anchor = hash64(c->key, 0);
    if (e.kind != POSTMARK_DATA)
        n->overhead_bytes += c->key.n + c->value.n;
    struct report r = {0};
    if ((e.kind == POSTMARK_REPORT || e.kind == POSTMARK_CLAIM) && report_get(c->value, &r)) {
        hear_report(n, &e, &r);
        /* A report that precedes this node's first one may be from a process that has ended. */
        const bool is_too_old = r.format < NODE_FORMAT_MIN && (uint64_t)c->offset >= n->joined;
        if (is_too_old && e.sender == j->leader)
            return fail(
                ret, "the leader runs a release before " NODE_RELEASE_MIN
                     ": stop all nodes for the upgrade, or first upgrade them to " NODE_RELEASE_MIN
                     " (see docs/operations/upgrading.md)");
        if (is_too_old && n->role == NODE_LEADS)
            refuse_old_node(n, &e, &r);
    }
    if (is_loss) {
        open_gap(n, &e, &r);
    } else if (n->has_gap && verdict == VERDICT_COUNTS && closes_gap(n, &e)) {
        n->has_gap = false;
        n->gap_end = 0;
        n->gap_closed = c->offset;
    }
    if (e.kind == POSTMARK_REPORT && !n->has_gap && is_name_taken(n, &e, &r, c->offset))
        return fail(ret, "another running node has the same name: set a unique name with --node");
    if (has_lost_write(n, &e, verdict))
        return deposed(n);
    return verdict == VERDICT_COUNTS ? on_accepted(n, &e, c, ret) : NODE_NOTHING;
}

static enum node_event on_end(struct node *n, struct node_news *ret) {
    if (n->awaits_anchor)
        return resync(n);
    if (!n->judge.is_begun && (n->knows_log_id || n->has_orphans))
        return fail(
            ret, "the topic does not hold the log: it was recreated, or Kafka deleted its records. "
                 "Local data is unchanged (see docs/operations/cluster-recovery.md)");
    n->is_at_end = n->has_read = true;
    n->is_scanning = false;
    return NODE_NOTHING;
}

enum node_event node_next(struct node *n, struct node_news *ret) {
    if (n->part.n > 0 && n->judge.end == n->judge.whole)
        buf_clear(&n->part); /* it was handed out */
    if (n->has_lost)
        return deposed(n);
    for (;;) {
        struct carried c;
        enum carrier_got got = n->carrier.calls->next(n->carrier.self, &c);
        enum node_event event = NODE_NOTHING;
        switch (got) {
        case CARRIER_NOTHING:
            return NODE_NOTHING;
        case CARRIER_LOST:
            return resync(n);
        case CARRIER_BROKEN:
            return deposed(n);
        case CARRIER_FAILED:
            return fail(ret, n->carrier.calls->trouble(n->carrier.self));
        case CARRIER_END:
            event = on_end(n, ret);
            break;
        case CARRIER_RECORD:
            n->is_at_end = false;
            event = n->awaits_anchor ? check_anchor(n, &c) : on_record(n, &c, ret);
            break;
        }
        if (event != NODE_NOTHING)
            return event;
    }
}
