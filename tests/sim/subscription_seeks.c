/* Seeks, snapshots and the topic's retention. A phase of a seek is one step here, and other steps happen between them. */
#include "sim/subscription_world.h"

#include "engine/archive.h"
#include "engine/seek.h"
#include "engine/topology.h"

enum { LIST_SNAPSHOT, RESET_QUEUE, COPY_ARCHIVE, DONE };
enum { SNAPSHOT_LIFETIME_MS = 2 * HOUR_MS, COPIES_TO_BEGIN = 150 };

static bool contains(const uint32_t *tags, size_t count, uint32_t tag) {
    for (size_t i = 0; i < count; i++)
        if (tags[i] == tag)
            return true;
    return false;
}

static bool is_busy(const struct subscription_world *k, int queue) {
    return k->seeks[queue].handle != NULL || (k->build != NULL && k->build_source == queue);
}

static int pick_snapshot(struct world *w) {
    return Q_SNAPSHOT_A + (int)rng_below(&w->rng, 2);
}

/* -- seeks ------------------------------------------------------------------------------------- */

static void begin_seek(struct world *w, int queue) {
    struct subscription_world *k = w->subscriptions;
    const struct subscription_state *s = &k->live;
    bool is_snapshot = rng_below(&w->rng, 2);
    int archive = is_snapshot ? pick_snapshot(w) : Q_RETENTION;
    struct seek_request r = {.queue = subscription_queue_name(queue),
                             .snapshot =
                                 is_snapshot ? subscription_queue_name(archive) : span_str(""),
                             .time = s->count > 0 && rng_below(&w->rng, 4)
                                         ? s->copies[rng_below(&w->rng, s->count)].created_at
                                         : w->now + 1,
                             .ignores_succeeded = rng_below(&w->rng, 3) == 0,
                             .act = sim_act};
    int64_t restores_from = is_snapshot || !r.ignores_succeeded ? INT64_MIN
                            : s->queues[archive].serial         ? w->now - RETENTION_MS
                                                                : INT64_MAX;
    enum err want = is_snapshot && !s->queues[archive].is_complete ? ERR_NO_QUEUE
                    : is_busy(k, queue)                            ? ERR_IN_USE
                                                                   : OK;
    r.ignores_succeeded |= w->control == CONTROL_SEEK_RESTORES_NOTHING;
    struct seek *handle = NULL;
    world_note(w, "seek of queue %d to %s, time %lld", queue, r.snapshot.p, (long long)r.time);
    subscription_expect(w, "seek", engine_seek_begin(w->engine, w->now, &r, &handle), want);
    if (handle == NULL)
        return;
    k->seeks[queue] = (struct model_seek){.handle = handle,
                                          .archive = s->queues[archive].serial ? archive : -1,
                                          .archive_serial = s->queues[archive].serial,
                                          .time = r.time,
                                          .restores_from = restores_from,
                                          .fence = s->next_id - 1,
                                          .phase = is_snapshot ? LIST_SNAPSHOT : RESET_QUEUE};
}

static bool is_wanted(const struct subscription_state *s, const struct model_seek *m,
                      const struct message_copy *c) {
    if (m->archive < Q_SNAPSHOT_A)
        return c->created_at >= m->time;
    return c->tag >= s->queues[m->archive].first_tag ||
           contains(m->listed, m->listed_count, c->tag);
}

static void reset_queue(struct world *w, int queue, struct model_seek *m) {
    struct subscription_state *s = &w->subscriptions->live;
    for (size_t i = s->count; i-- > 0;) {
        struct message_copy *c = &s->copies[i];
        if (c->queue == queue && c->id <= m->fence && copy_is_unfinished(c) && !c->has_died &&
            !is_wanted(s, m, c)) {
            copy_remove(s, c);
            m->discarded++;
        }
    }
    subscription_checkpoint(w);
    for (size_t i = 0; i < s->count && s->copies[i].id <= m->fence;) {
        const struct message_copy c = s->copies[i];
        bool is_succeeded = c.state == STATE_SUCCEEDED;
        bool stays = c.queue == queue && is_wanted(s, m, &c) &&
                     !(is_succeeded && c.created_at < m->restores_from);
        if (stays)
            m->present[m->present_count++] = c.tag;
        if (!stays || c.deliveries == 0 || (c.has_died && !is_succeeded)) {
            i++;
            continue;
        }
        copy_remove(s, &s->copies[i]);
        copy_add(s, w->now, queue, c);
        m->restored++;
        subscription_checkpoint(w);
    }
}

static void read_archive(struct world *w, int queue, struct model_seek *m) {
    struct subscription_state *s = &w->subscriptions->live;
    for (size_t i = 0; i < s->count && s->copies[i].id <= m->fence; i++) {
        const struct message_copy c = s->copies[i];
        if (c.queue != m->archive)
            continue;
        if (m->phase == LIST_SNAPSHOT) {
            m->listed[m->listed_count++] = c.tag;
        } else if (is_wanted(s, m, &c) && !contains(m->present, m->present_count, c.tag) &&
                   filter_accepts(s->queues[queue].filter, c.tag)) {
            copy_add(s, w->now, queue, c);
            m->restored++;
            subscription_checkpoint(w);
        }
    }
}

static void end_seek(struct model_seek *m) {
    engine_seek_free(m->handle);
    m->handle = NULL;
}

/* Whatever the phases did, no message may be waiting twice. */
static void check_no_duplicates(struct world *w, int queue) {
    const struct subscription_state *s = &w->subscriptions->live;
    uint32_t tags[COPIES_MAX];
    size_t count = 0;
    for (const struct message_copy *c = s->copies; c < s->copies + s->count; c++) {
        if (c->queue != queue || c->state == STATE_SUCCEEDED)
            continue;
        if (contains(tags, count, c->tag))
            world_fail(w, "message %u is twice in queue %d after a seek", c->tag, queue);
        tags[count++] = c->tag;
    }
}

static void continue_seek(struct world *w, int queue, struct model_seek *m) {
    const struct subscription_state *s = &w->subscriptions->live;
    bool has_lost_archive = m->archive >= 0 && s->queues[m->archive].serial != m->archive_serial;
    struct seek_progress got;
    world_note(w, "seek of queue %d, phase %u", queue, m->phase);
    subscription_expect(w, "seek step", engine_seek_step(m->handle, w->now, &got),
                        has_lost_archive ? ERR_NO_QUEUE : OK);
    if (has_lost_archive) {
        end_seek(m);
        return;
    }
    if (m->phase == RESET_QUEUE)
        reset_queue(w, queue, m);
    else
        read_archive(w, queue, m);
    m->phase = m->archive < 0 ? DONE : m->phase + 1;
    if (got.discarded != m->discarded || got.restored != m->restored ||
        got.is_done != (m->phase == DONE))
        world_fail(w, "seek: %llu discarded, %llu restored, should be %llu, %llu",
                   (unsigned long long)got.discarded, (unsigned long long)got.restored,
                   (unsigned long long)m->discarded, (unsigned long long)m->restored);
    if (!got.is_done)
        return;
    end_seek(m);
    check_no_duplicates(w, queue);
    subscription_compare(w);
}

void step_seek(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    int queue = (int)rng_below(&w->rng, SUBSCRIPTIONS);
    struct model_seek *m = &k->seeks[queue];
    uint64_t choice = rng_below(&w->rng, 30);
    if (m->handle != NULL && choice == 0)
        end_seek(m); /* the client left */
    else if (m->handle != NULL && choice > 1)
        continue_seek(w, queue, m);
    else if (choice < 5 && k->live.count < COPIES_TO_BEGIN)
        begin_seek(w, queue);
}

/* -- archives ---------------------------------------------------------------------------------- */

static void delete_snapshot(struct world *w, int queue) {
    world_note(w, "delete snapshot %d", queue);
    subscription_expect(
        w, "delete",
        engine_queue_vacate(w->engine, w->now, subscription_queue_name(queue), &sim_act),
        w->subscriptions->live.queues[queue].serial ? OK : ERR_NO_QUEUE);
    queue_forget(&w->subscriptions->live, queue);
    subscription_checkpoint(w);
}

static void begin_snapshot(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    struct subscription_state *s = &k->live;
    int source = (int)rng_below(&w->rng, SUBSCRIPTIONS), target = pick_snapshot(w);
    const struct snapshot_new request = {.name = subscription_queue_name(target),
                                         .queue = subscription_queue_name(source),
                                         .lifetime_ms = SNAPSHOT_LIFETIME_MS,
                                         .act = sim_act};
    enum err want = is_busy(k, source)              ? ERR_IN_USE
                    : s->queues[target].is_complete ? ERR_NOT_EMPTY
                                                    : OK;
    world_note(w, "snapshot %d of queue %d", target, source);
    subscription_expect(w, "snapshot",
                        engine_snapshot_begin(w->engine, w->now, &request, &k->build), want);
    if (want != OK)
        return;
    queue_forget(s, target); /* an incomplete one */
    subscription_checkpoint(w);
    s->queues[target] = (struct subscription_queue){.serial = ++k->serials,
                                                    .first_tag = w->next_tag,
                                                    .expires_at = w->now + HOUR_MS,
                                                    .is_unbound = true};
    subscription_checkpoint(w);
    s->queues[target].is_unbound = false;
    subscription_checkpoint(w);
    k->build_source = source;
    k->build_target = target;
    k->build_serial = k->serials;
    k->build_fence = s->next_id - 1;
    k->build_began_at = w->now;
}

static void fill_snapshot(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    struct subscription_state *s = &k->live;
    int64_t oldest_at = k->build_began_at;
    for (size_t i = 0; i < s->count && s->copies[i].id <= k->build_fence; i++) {
        const struct message_copy c = s->copies[i];
        if (c.queue != k->build_source || !copy_is_unfinished(&c))
            continue;
        oldest_at = c.created_at < oldest_at ? c.created_at : oldest_at;
        copy_add(s, w->now, k->build_target, c);
        subscription_checkpoint(w);
    }
    struct subscription_queue *q = &s->queues[k->build_target];
    q->is_complete = true;
    q->expires_at = oldest_at + SNAPSHOT_LIFETIME_MS;
    if (q->expires_at < w->now + HOUR_MS)
        q->expires_at = w->now + HOUR_MS;
    subscription_checkpoint(w);
}

static void end_snapshot(struct subscription_world *k) {
    engine_snapshot_free(k->build);
    k->build = NULL;
}

void step_snapshot(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    if (k->build == NULL) {
        if (k->live.count < COPIES_TO_BEGIN)
            begin_snapshot(w);
        return;
    }
    bool exists = k->live.queues[k->build_target].serial == k->build_serial, is_done;
    if (rng_below(&w->rng, 8) > 0) { /* else the client left */
        world_note(w, "fill snapshot %d", k->build_target);
        subscription_expect(w, "snapshot step", engine_snapshot_step(k->build, w->now, &is_done),
                            exists ? OK : ERR_NO_QUEUE);
        if (exists)
            fill_snapshot(w);
    }
    end_snapshot(k);
}

void step_archives(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    if (rng_below(&w->rng, 4) > 0) {
        delete_snapshot(w, pick_snapshot(w));
        return;
    }
    bool is_on = k->live.queues[Q_RETENTION].serial == 0;
    world_note(w, "retention %d", is_on);
    subscription_expect(w, "retain",
                        engine_topic_retain(w->engine, w->now, span_str("topic"),
                                            is_on ? RETENTION_MS : 0, &sim_act),
                        OK);
    queue_forget(&k->live, Q_RETENTION);
    k->live.queues[Q_RETENTION].serial = is_on ? ++k->serials : 0;
    subscription_commit(w);
}

void seeks_abandon(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    for (int queue = 0; queue < SUBSCRIPTIONS; queue++)
        end_seek(&k->seeks[queue]);
    end_snapshot(k);
}
