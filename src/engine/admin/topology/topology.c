#include "engine/admin/topology/topology.h"

#include "base/mem.h"
#include "engine/admin/policy_removals.h"
#include "engine/admin/queues.h"
#include "engine/admin/seek/archive_masks.h"
#include "engine/delivery/dead_letters/last_retries.h"
#include "engine/delivery/failure.h"
#include "engine/delivery/health_notes.h"
#include "engine/delivery/length.h"
#include "engine/delivery/settle.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/republish.h"
#include "engine/pattern_draft.h"
#include "engine/publish/topic_keys.h"
#include "engine/publish/vacate.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/queue_records.h"
#include "engine/topology.h"
#include "engine/topology_checks.h"
#include "model/predicate/binding_filter.h"
#include "model/scope.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The records that say only what is gone. */
static void append_number(struct engine *e, enum record_type type, uint64_t number) {
    append_record(e, &(struct any_record){type, .number = number});
}

static size_t number_bytes(void) {
    return log_record_bytes(sizeof(uint64_t), 0);
}

static bool has_room(const struct engine *e, size_t bytes) {
    return log_has_room(e->log, LOG_USE_SETTLE, bytes);
}

/* The vhost of a scoped name is there. */
static bool has_vhost(const struct engine *e, struct span scoped) {
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return engine_vhost_is_there(e, vhost);
}

/* -- lists in order of creation ---------------------------------------------------------------- */

static int compare_numbers(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* The caller frees them. */
static uint64_t *exchange_numbers(const struct engine *e, size_t *ret_n) {
    const struct topology *t = &e->st.topology;
    uint64_t *numbers = mem_alloc((t->live_exchanges + 1) * sizeof *numbers);
    size_t n = 0;
    for (uint32_t i = 1; i <= t->exchange_count; i++)
        if (t->exchanges[i])
            numbers[n++] = t->exchanges[i]->number;
    qsort(numbers, n, sizeof *numbers, compare_numbers);
    *ret_n = n;
    return numbers;
}

/* -- exchanges ------------------------------------------------------------------------------- */

static struct exchange_view view_of(const struct exchange *x) {
    const struct record_exchange *r = &x->image;
    return (struct exchange_view){.number = x->number,
                                  .name = r->name,
                                  .type = r->type,
                                  .durable = r->durable,
                                  .auto_delete = r->auto_delete,
                                  .internal = r->internal,
                                  .is_delayed = r->is_delayed,
                                  .arguments = r->arguments,
                                  .alternate = x->alternate,
                                  .has_alternate = x->has_alternate,
                                  .bindings = x->from,
                                  .intake = x->intake,
                                  .is_bound = x->from + x->to > 0};
}

enum err engine_exchange(const struct engine *e, struct span name, struct exchange_view *ret) {
    const struct exchange *x = exchange_by_name(&e->st, name);
    if (!x)
        return ERR_NO_EXCHANGE;
    *ret = view_of(x);
    return OK;
}

void engine_exchanges(const struct engine *e, bool (*f)(void *ctx, const struct exchange_view *x),
                      void *ctx) {
    size_t n;
    uint64_t *numbers = exchange_numbers(e, &n);
    for (size_t i = 0; i < n; i++) {
        struct exchange_view v = view_of(exchange_by_number(&e->st, numbers[i]));
        if (!f(ctx, &v))
            break;
    }
    free(numbers);
}

static struct record_exchange exchange_record(const struct engine *e,
                                              const struct exchange_new *x) {
    return (struct record_exchange){.exchange = e->st.topology.next_exchange,
                                    .type = x->type,
                                    .durable = x->durable,
                                    .auto_delete = x->auto_delete,
                                    .internal = x->internal,
                                    .is_delayed = x->is_delayed,
                                    .has_alternate = x->has_alternate,
                                    .name = x->name,
                                    .alternate = x->alternate,
                                    .arguments = x->arguments};
}

enum err engine_exchange_check(const struct engine *e, const struct exchange_new *x) {
    if (x->arguments.n > LIMIT_ARGUMENTS)
        return ERR_TOO_LARGE;
    if (e->st.topology.live_exchanges >= LIMIT_EXCHANGES)
        return ERR_TOO_MANY_EXCHANGES;
    const struct record_exchange r = exchange_record(e, x);
    return log_has_room(e->log, LOG_USE_ACCEPT, exchange_bytes(&r)) ? OK : ERR_DISK_FULL;
}

enum err engine_exchange_declare(struct engine *e, int64_t now, const struct exchange_new *x) {
    (void)now;
    assert(x->name.n <= LIMIT_QUEUE_NAME && x->alternate.n <= LIMIT_QUEUE_NAME);
    if (exchange_by_name(&e->st, x->name))
        return OK;
    const enum err err = has_vhost(e, x->name) ? engine_exchange_check(e, x) : ERR_NO_VHOST;
    if (err != OK)
        return err;
    const struct record_exchange r = exchange_record(e, x);
    log_frame_begin(e->log, exchange_bytes(&r));
    append_exchange(e, &r);
    log_frame_end(e->log);
    return OK;
}

/* -- what goes with what it was bound to ------------------------------------------------------- */

/* Exchanges that delete themselves when their last binding goes: they go in the frame of what takes
 * it, found before anything is written. */
struct orphans {
    uint64_t but;       /* number of one that goes anyway, 0 = none */
    struct buf numbers; /* of those that go, in order */
    struct buf losing;  /* of those that lose a binding */
};

static size_t number_of_orphans(const struct orphans *o) {
    return o->numbers.n / sizeof(uint64_t);
}

static uint64_t orphan_at(const struct buf *numbers, size_t i) {
    uint64_t number;
    memcpy(&number, numbers->p + i * sizeof number, sizeof number);
    return number;
}

static void lose_one(struct orphans *o, struct exchange *x) {
    if (!x->image.auto_delete || x->number == o->but)
        return;
    buf_add(&o->losing, &x->number, sizeof x->number);
    if (++x->losing == x->from)
        buf_add(&o->numbers, &x->number, sizeof x->number);
}

static void lose_all_to(const struct engine_state *st, struct orphans *o, uint64_t destination,
                        bool to_exchange) {
    for (uint32_t i = binding_to(st, destination, to_exchange); i;
         i = binding_at(st, i)->next_by_destination) {
        const struct binding *b = binding_at(st, i);
        if (b->destination == destination && b->to_exchange == to_exchange)
            lose_one(o, exchange_at(st, b->source));
    }
}

/* What those that go do to others. */
static void find_more(const struct engine_state *st, struct orphans *o) {
    for (size_t i = 0; i < number_of_orphans(o); i++)
        lose_all_to(st, o, orphan_at(&o->numbers, i), true);
    for (size_t i = 0; i < o->losing.n / sizeof(uint64_t); i++)
        exchange_by_number(st, orphan_at(&o->losing, i))->losing = 0;
}

static void orphans_init(struct orphans *o, uint64_t but) {
    *o = (struct orphans){.but = but};
    buf_init(&o->numbers, SIZE_MAX);
    buf_init(&o->losing, SIZE_MAX);
}

static void orphans_release(struct orphans *o) {
    buf_release(&o->numbers);
    buf_release(&o->losing);
}

static size_t most_numbers(const struct engine *e, size_t beside) {
    return (log_frame_bytes_max(e->log) - beside) / number_bytes();
}

/* Begins the frame of what takes their bindings, with `bytes` for that. False: no room for all. */
static bool begin_with_orphans(struct engine *e, size_t bytes, const struct orphans *o) {
    size_t n = number_of_orphans(o), most = most_numbers(e, bytes);
    if (!log_has_room(e->log, LOG_USE_REMOVE, bytes + n * number_bytes()))
        return false;
    log_frame_begin(e->log, bytes + (n < most ? n : most) * number_bytes());
    return true;
}

/* And ends it. With small segments there may be more than one frame holds: then there are several. */
static void end_with_orphans(struct engine *e, size_t bytes, const struct orphans *o) {
    size_t n = number_of_orphans(o), left = most_numbers(e, bytes);
    for (size_t i = 0; i < n; i++, left--) {
        if (left == 0) {
            log_frame_end(e->log);
            left = n - i < most_numbers(e, 0) ? n - i : most_numbers(e, 0);
            log_frame_begin(e->log, left * number_bytes());
        }
        append_number(e, RECORD_EXCHANGE_GONE, orphan_at(&o->numbers, i));
    }
    log_frame_end(e->log);
}

static enum err emit_gone_exchange(struct engine *e, uint64_t number) {
    struct orphans o;
    orphans_init(&o, number);
    lose_all_to(&e->st, &o, number, true);
    find_more(&e->st, &o);
    bool has_begun = begin_with_orphans(e, number_bytes(), &o);
    if (has_begun) {
        append_number(e, RECORD_EXCHANGE_GONE, number);
        end_with_orphans(e, number_bytes(), &o);
    }
    orphans_release(&o);
    return has_begun ? OK : ERR_DISK_FULL;
}

enum err engine_exchange_delete(struct engine *e, int64_t now, struct span name, bool if_unused) {
    (void)now;
    const struct exchange *x = exchange_by_name(&e->st, name);
    if (!x)
        return OK;
    if (if_unused && x->from > 0)
        return ERR_IN_USE;
    return emit_gone_exchange(e, x->number);
}

enum err emit_dropping(struct engine *e, const struct record_queue *r,
                       const struct audit_entry *entry) {
    size_t bytes = queue_bytes(r) + (entry ? audit_bytes(entry) : 0);
    struct record_queue tombstone;
    struct buf texts;
    buf_init(&texts, SIZE_MAX);
    const struct queue *q = queue_by_number(&e->st, r->queue);
    bool has_tombstone = r->dropping && mask_tombstone(e, q, &texts, &tombstone);
    struct record_topic_key links[MASK_LINKS];
    if (has_tombstone) {
        mask_links(q, &tombstone, links);
        bytes += queue_bytes(&tombstone) + MASK_LINKS * topic_key_bytes();
    }
    struct orphans o;
    orphans_init(&o, 0);
    lose_all_to(&e->st, &o, r->queue, false);
    find_more(&e->st, &o);
    bool has_begun = begin_with_orphans(e, bytes, &o);
    if (has_begun) {
        if (entry)
            append_audit(e, entry); /* first: its spans may point into what the image replaces */
        append_queue(e, r);
        if (has_tombstone)
            append_queue(e, &tombstone);
        for (size_t i = 0; has_tombstone && i < MASK_LINKS; i++)
            append_key(e, &links[i]);
        end_with_orphans(e, bytes, &o);
        jobs_wake_for_room(&e->st, queue_by_number(&e->st, r->queue)); /* its limits went, too */
    }
    orphans_release(&o);
    buf_release(&texts);
    return has_begun ? OK : ERR_DISK_FULL;
}

/* -- bindings ---------------------------------------------------------------------------------- */

static enum err find_ends(const struct engine *e, const struct binding_new *b,
                          struct record_binding *ret) {
    const struct exchange *source = exchange_by_name(&e->st, b->source), *to = NULL;
    const struct queue *q = NULL;
    if (!source)
        return ERR_NO_EXCHANGE;
    if (b->to_exchange && !(to = exchange_by_name(&e->st, b->destination)))
        return ERR_NO_EXCHANGE;
    if (!b->to_exchange && !(q = queue_in_use(&e->st, b->destination)))
        return ERR_NO_QUEUE;
    *ret = (struct record_binding){.source = source->number,
                                   .destination = to ? to->number : q->number,
                                   .to_exchange = b->to_exchange,
                                   .key = b->key,
                                   .arguments = b->arguments};
    return OK;
}

bool engine_is_bound(const struct engine *e, const struct binding_new *b) {
    struct record_binding r;
    return find_ends(e, b, &r) == OK && binding_find(&e->st, &r) != NULL;
}

enum err engine_binding_check(const struct engine *e, const struct binding_new *b) {
    const size_t bytes =
        binding_bytes(&(struct record_binding){.key = b->key, .arguments = b->arguments});
    if (b->arguments.n > binding_arguments_max(b->arguments) || bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!binding_filter_is_valid(b->arguments, &(struct predicate_error){0}))
        return ERR_INVALID;
    if (e->st.topology.live_bindings >= LIMIT_BINDINGS)
        return ERR_TOO_MANY_BINDINGS;
    return log_has_room(e->log, LOG_USE_ACCEPT, bytes) ? OK : ERR_DISK_FULL;
}

static enum err add_binding(struct engine *e, const struct binding_new *b) {
    assert(b->key.n <= ENVELOPE_TEXT);
    struct record_binding r;
    enum err err = find_ends(e, b, &r);
    if (err != OK || binding_find(&e->st, &r))
        return err;
    if ((err = engine_binding_check(e, b)) != OK)
        return err;
    r.binding = e->st.topology.next_binding;
    log_frame_begin(e->log, binding_bytes(&r));
    append_binding(e, &r);
    log_frame_end(e->log);
    return OK;
}

enum err engine_bind(struct engine *e, int64_t now, const struct binding_new *b) {
    enum err err = add_binding(e, b);
    if (err != OK)
        return err;
    if (b->to_exchange)
        return archives_inherit_masks(e, now, NULL, exchange_by_name(&e->st, b->destination));
    return archives_inherit_masks(e, now, queue_by_name(&e->st, b->destination),
                                  exchange_by_name(&e->st, b->source));
}

enum err engine_unbind(struct engine *e, int64_t now, const struct binding_new *b) {
    (void)now;
    struct record_binding r;
    const struct binding *found = find_ends(e, b, &r) == OK ? binding_find(&e->st, &r) : NULL;
    if (!found)
        return OK;
    struct orphans o;
    orphans_init(&o, 0);
    lose_one(&o, exchange_at(&e->st, found->source));
    find_more(&e->st, &o);
    uint64_t number = found->number;
    bool has_begun = begin_with_orphans(e, number_bytes(), &o);
    if (has_begun) {
        append_number(e, RECORD_BINDING_GONE, number);
        end_with_orphans(e, number_bytes(), &o);
    }
    orphans_release(&o);
    return has_begun ? OK : ERR_DISK_FULL;
}

/* -- queues ------------------------------------------------------------------------------------ */

bool engine_queue_was_temporary(const struct engine *e, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    return q && q->deleted_at && queue_undeclared(q).was_temporary;
}

enum err engine_queue_amqp(const struct engine *e, struct span queue, struct queue_amqp_view *ret) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    const struct record_queue_amqp d = queue_declaration(q);
    const struct pattern *p = queue_pattern(&e->st, q);
    *ret = (struct queue_amqp_view){.is_declared = d.is_declared,
                                    .was_temporary = d.was_temporary,
                                    .durable = d.durable || !d.is_declared,
                                    .exclusive = d.exclusive,
                                    .auto_delete = d.auto_delete,
                                    .type = d.type,
                                    .arguments = d.arguments,
                                    .effective = queue_merged_settings(q),
                                    .policy = p ? p->image.policy.name : (struct span){0},
                                    .definition = p ? p->image.policy.definition : (struct span){0},
                                    .expired = d.expired,
                                    .max_length = d.max_length,
                                    .unrouted = q->unrouted};
    return OK;
}

/* A declaration is audited only if its length limit drops stored messages. `q` is NULL for a new queue. */
static void emit_declaration(struct engine *e, int64_t now, const struct queue *q,
                             const struct record_queue *r) {
    const struct policy_removals removals =
        q ? policy_removals_of(e, now, q, r) : (struct policy_removals){0};
    if (removals.of[REMOVAL_OVERFLOW].at_once > 0) {
        buf_clear(&e->result);
        buf_add_str(&e->result, "declared");
        policy_removals_describe(&removals, &e->result);
        buf_add_byte(&e->result, 0);
        const struct act act = {.actor = span_str("system")};
        if (emit_queue_audited(e, r, now, AUDIT_QUEUE_CHANGED, &act, (const char *)e->result.p) ==
            OK)
            return;
    }
    emit_queue(e, r);
}

/* `q` is NULL for a new queue. */
static enum err check_declaration(const struct engine *e, const struct queue *q,
                                  const struct queue_declare *d) {
    if (d->arguments.n + d->settings.dlx.n + d->settings.dlrk.n > LIMIT_ARGUMENTS)
        return ERR_TOO_LARGE;
    return q ? OK : check_new_queue(e, d->name);
}

/* Consumers declare a queue before they read it, even if another protocol created it. */
static bool has_room_to_declare(const struct engine *e, bool is_new, const struct record_queue *r) {
    return log_has_room(e->log, is_new ? LOG_USE_ACCEPT : LOG_USE_SETTLE, queue_bytes(r));
}

enum err engine_queue_declare_check(struct engine *e, int64_t now, const struct queue_declare *d) {
    const struct queue *q = queue_by_name(&e->st, d->name);
    const enum err err = check_declaration(e, q, d);
    if (err != OK)
        return err;
    struct record_queue r = q ? queue_image(q) : new_queue(e, now, d->name, NULL, NULL);
    queue_image_declare(&r, d);
    return has_room_to_declare(e, !q || q->deleted_at, &r) ? OK : ERR_DISK_FULL;
}

enum err engine_queue_declare(struct engine *e, int64_t now, const struct queue_declare *d,
                              bool *ret_created) {
    assert(d->name.n > 0 && d->name.n <= LIMIT_QUEUE_NAME);
    struct queue *q = queue_by_name(&e->st, d->name);
    bool was_deleted = q && q->deleted_at;
    *ret_created = false;
    if (q && queue_is_declared(q))
        return OK;
    if (!has_vhost(e, d->name))
        return ERR_NO_VHOST;
    const enum err err = check_declaration(e, q, d);
    if (err != OK)
        return err;
    if (was_deleted && !queue_bring_back(e, q))
        return ERR_DISK_FULL;
    struct record_queue r = q ? queue_image(q) : new_queue(e, now, d->name, NULL, NULL);
    queue_image_declare(&r, d);
    if (!has_room_to_declare(e, !q || was_deleted, &r))
        return ERR_DISK_FULL;
    emit_declaration(e, now, q, &r);
    if (q)
        jobs_wake_for_room(&e->st, q);
    (void)relieve(e, now);
    *ret_created = !q || was_deleted;
    return OK;
}

/* -- policies by pattern ------------------------------------------------------------------------ */

static struct audit_entry policy_entry(int64_t now, enum audit_action action, struct span vhost,
                                       struct span name, const struct act *who) {
    return (struct audit_entry){.at = now,
                                .action = action,
                                .scope = vhost,
                                .actor = who->actor,
                                .reason = who->reason,
                                .result = name};
}

static void add_removals(void *ctx, struct span queue, const struct policy_removals *removals) {
    struct policy_removals *sum = ctx;
    (void)queue;
    for (size_t kind = 0; kind < REMOVAL_KIND_COUNT; kind++) {
        sum->of[kind].at_once += removals->of[kind].at_once;
        sum->of[kind].within_day += removals->of[kind].within_day;
        sum->of[kind].is_lower_bound |= removals->of[kind].is_lower_bound;
    }
}

/* Adds the messages that the change removes to its entry, in e->result. `p` is NULL for a deletion. */
static void note_removals(struct engine *e, const struct pattern_policy *p,
                          struct audit_entry *entry) {
    struct pattern_draft draft = {0};
    if (p)
        pattern_draft_put(&draft, p);
    else
        pattern_draft_delete(&draft, entry->scope, entry->result);
    struct policy_removals sum = {0};
    engine_pattern_removals(e, entry->at, &draft, add_removals, &sum);
    pattern_draft_release(&draft);
    buf_clear(&e->result);
    buf_add_span(&e->result, entry->result);
    policy_removals_describe(&sum, &e->result);
    entry->result = buf_span(&e->result);
}

enum err engine_pattern_policy_check(const struct engine *e, const struct pattern_policy *p) {
    struct expression_error error;
    struct expression *expression = expression_new(p->pattern, &error);
    expression_free(expression);
    if (!expression || p->name.n == 0 || p->name.n > LIMIT_QUEUE_NAME)
        return ERR_INVALID;
    if (p->definition.n + p->pattern.n > LIMIT_ARGUMENTS)
        return ERR_TOO_LARGE;
    const size_t bytes = pattern_bytes(&(struct record_pattern){.policy = *p});
    return log_has_room(e->log, LOG_USE_ACCEPT, bytes) ? OK : ERR_DISK_FULL;
}

enum err engine_pattern_policy_put(struct engine *e, int64_t now, const struct pattern_policy *p,
                                   const struct act *act) {
    const enum err err =
        engine_vhost_is_there(e, p->vhost) ? engine_pattern_policy_check(e, p) : ERR_NO_VHOST;
    if (err != OK)
        return err;
    const struct pattern *old = pattern_by_name(&e->st, p->vhost, p->name);
    const struct record_pattern r = {.pattern = old ? old->number : e->st.topology.next_pattern,
                                     .policy = *p};
    struct act who = act_cut(act);
    struct audit_entry entry = policy_entry(now, AUDIT_POLICY_CHANGED, p->vhost, p->name, &who);
    note_removals(e, p, &entry);
    size_t bytes = pattern_bytes(&r) + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry);
    append_pattern(e, &r);
    log_frame_end(e->log);
    (void)relieve(e, now);
    return OK;
}

enum err engine_pattern_policy_delete(struct engine *e, int64_t now, struct span vhost,
                                      struct span name, const struct act *act) {
    const struct pattern *p = pattern_by_name(&e->st, vhost, name);
    if (!p)
        return ERR_NO_POLICY;
    struct act who = act_cut(act);
    struct audit_entry entry = policy_entry(now, AUDIT_POLICY_DELETED, vhost, name, &who);
    note_removals(e, NULL, &entry);
    size_t bytes = number_bytes() + audit_bytes(&entry);
    if (!has_room(e, bytes))
        return ERR_DISK_FULL;
    uint32_t number = p->number;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry);
    append_number(e, RECORD_PATTERN_GONE, number);
    log_frame_end(e->log);
    (void)relieve(e, now);
    return OK;
}

void engine_pattern_policies(const struct engine *e,
                             bool (*f)(void *ctx, const struct pattern_policy *p), void *ctx) {
    for (uint32_t i = 0; i < e->st.topology.pattern_count; i++)
        if (!f(ctx, &e->st.topology.patterns[i]->image.policy))
            break;
}

/* -- after a start -------------------------------------------------------------------------------- */

#define BEGIN_MESSAGES 1000

static bool drop_transient(struct engine *e, const struct queue *q, int64_t now) {
    /* In one step, or a client could publish to the old queue before it is deleted. */
    struct time_budget budget = {.guaranteed = UINT64_MAX};
    bool is_done;
    return last_retries_end(e, q, now, &budget, &is_done) == OK &&
           emit_deleted(e, q, now, NULL) == OK;
}

/* Those that connections held are in processing without an end. False when there is more to do. */
static bool give_back(struct engine *e, struct queue *q, int64_t now, uint32_t *budget) {
    static const struct settle nothing = {.action = SETTLE_RETURN, .tried = WAS_BUFFERED};
    uint64_t after = 0;
    for (uint32_t i; (i = set_after(&e->st, q, SET_PROCESSING, 0, after));) {
        struct slot *s = slot_at(&e->st, i);
        after = slot_arrival(&e->st, s);
        if (slot_extra(&e->st, s)->next_at != 0) {
            republish_note_claim(e, s, NULL);
            health_note_delivery(e, s, true);
            continue;
        }
        if (*budget == 0 || !has_room(e, LOG_DEATH_ROOM))
            return false;
        health_note_delivery(e, s, false); /* the restart has lost that note */
        if (q->effective.is_push)          /* its call may have arrived */
            interrupt_message(e, s, now);
        else
            fail_by_settlement(e, s, now, &nothing);
        --*budget;
    }
    return true;
}

/* Exchanges stay, durable or not, as in RabbitMQ 4: else a durable queue would lose its binding to
 * one, and what is published there be confirmed and gone. */
static bool begin_queues(struct engine *e, int64_t now) {
    uint32_t budget = BEGIN_MESSAGES;
    for (uint32_t i = e->st.oldest_queue, next; i; i = next) {
        struct queue *q = queue_at(&e->st, i);
        next = q->newer;
        if (q->number <= e->begun)
            continue;
        if (budget == 0 || !has_room(e, LOG_STATE_ROOM + queue_room(q)))
            return false;
        if (q->effective.is_transient && !q->dropping) {
            if (!drop_transient(e, q, now))
                return false;
            budget--;
        } else if (!q->dropping && !q->deleted_at && !give_back(e, q, now, &budget)) {
            return false;
        }
        e->begun = q->number;
    }
    return true;
}

bool engine_begin(struct engine *e, int64_t now) {
    if (!engine_vhost_is_there(e, span_str("/")) &&
        engine_vhost_put(e, now, span_str("/"), &(struct vhost_settings){0}, NULL) != OK)
        return true;
    return !begin_queues(e, now) || !relieve(e, now);
}
