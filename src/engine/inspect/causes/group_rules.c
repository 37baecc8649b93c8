#include "engine/inspect/causes/group_rules.h"

#include "diagnosis/fingerprint/cause.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/damage.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/letters.h"
#include "engine/schemas.h"
#include "engine/store/append.h"
#include "engine/store/damage.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"

enum {
    PARTS_MAX = 100, /* of one split; further values stay in the split cause */
    HOPS_MAX = 64,   /* rules applied to one letter */
    LABEL_BYTES_MAX = 120,
};

/* Stands in for the site of a key that has none, and so marks its group as upgraded. */
#define SITE_UPGRADED UINT64_C(2)

bool group_is_outdated(const struct record_group *r) {
    const bool is_v3 = r->key >= GROUP_KEY_V2_END && r->key < GROUP_KEY_V3_END;
    return (r->site & CAUSE_SITE_LEGACY) != 0 ||
           (!is_v3 && r->site == 0 && (!r->is_explicit || r->rules.is_merge_target));
}

void group_set_upgraded(struct record_group *r) {
    r->site = r->site != 0 ? r->site & ~CAUSE_SITE_LEGACY : SITE_UPGRADED;
}

bool group_has_routes(const struct record_group *r) {
    return r->rules.is_merge_target || r->rules.merged_into != 0 || r->rules.split_by.n > 0;
}

bool group_must_stay(const struct engine_state *st, const struct group *g) {
    static const struct record_group blank;
    const struct record_group *r = &g->image;
    const struct group *parent = cause_primary(st, r->rules.split_from);
    const struct record_group *base = parent != NULL ? &parent->image : &blank;
    return r->state == GROUP_ACKNOWLEDGED || group_has_routes(r) ||
           r->rules.is_muted != base->rules.is_muted ||
           (r->owner.n > 0 && !span_equal(r->owner, base->owner)) ||
           (r->note.n > 0 && !span_equal(r->note, base->note));
}

bool queue_has_splits(const struct engine *e, const struct queue *q) {
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));)
        if (g->image.rules.split_by.n > 0)
            return true;
    return false;
}

/* Iterates over the primary groups of the causes that have the same owner as `of`. */
static const struct group *sibling_next(const struct engine_state *st, const struct group *of,
                                        const struct group *previous) {
    const struct queue *owner = queue_by_name(st, group_owner(st, of));
    const struct group *g = previous;
    do
        g = group_next_in(st, owner, g);
    while (g != NULL && g != cause_primary(st, g->image.key));
    return g;
}

static const struct group *part_next(const struct engine_state *st, const struct group *parent,
                                     const struct group *previous) {
    const struct group *g = previous;
    do
        g = sibling_next(st, parent, g);
    while (g != NULL && g->image.rules.split_from != parent->image.key);
    return g;
}

/* -- routing ----------------------------------------------------------------------------------- */

static bool has_payload_mask(const struct engine *e, const struct message_view *m) {
    struct mask mask = mask_compile_for_cause(e, m);
    const bool has_entries = mask.payload.count > 0;
    mask_release(&mask);
    return has_entries;
}

/* Writes "FIELD=VALUE" from the masked message. False if it has no such value. The buffers are private because the caller
 * may hold a message that it is about to write. */
static bool read_label(struct engine *e, struct group_subject subject, struct span field,
                       struct buf *out) {
    if (subject.slot == NULL && subject.view == NULL)
        return false;
    const bool needs_payload = group_by_needs_payload(field);
    struct buf storage = {.max = SIZE_MAX}, headers = {.max = SIZE_MAX};
    struct message_view m;
    if (subject.slot != NULL) {
        struct record_message stored;
        const bool reads_payload = needs_payload || e->st.topology.has_had_masks;
        read_message_but(e, subject.slot, reads_payload ? LIMIT_PAYLOAD_AT_ONCE : 0, &storage,
                         &stored);
        m = mask_view_of(e, subject.slot, &stored);
    } else {
        m = *subject.view;
    }
    m.headers = view_headers(&m, &headers);
    if (needs_payload && m.payload.n <= LIMIT_PAYLOAD_AT_ONCE)
        engine_decode(e, &m);
    else if (needs_payload || !has_payload_mask(e, &m)) /* a header may repeat a masked value */
        m.payload = span_str("{}");
    mask_for_cause(e, &m);
    const bool is_key = span_equal_str(field, SPLIT_BY_KEY);
    const bool has_value = is_key ? m.key.n > 0 : group_by_fingerprint(field, &e->reader, out);
    if (is_key) {
        buf_add_str(out, SPLIT_BY_KEY "=");
        buf_add_span(out, m.key);
    }
    reader_close(&e->reader);
    buf_release(&storage);
    buf_release(&headers);
    return has_value;
}

static bool has_room_for_part(const struct engine_state *st, const struct group *parent) {
    size_t count = 0;
    for (const struct group *g = NULL; (g = part_next(st, parent, g));)
        count += !cause_is_empty(st, g->image.key);
    return count < PARTS_MAX;
}

static struct span write_part_title(struct span label, struct span parent_title, struct buf *out) {
    label = span_cut_utf8(label, LABEL_BYTES_MAX);
    buf_clear(out);
    buf_add_byte(out, '[');
    for (size_t i = 0; i < label.n; i++)
        buf_add_byte(out, label.p[i] < ' ' || label.p[i] == 0x7f ? ' ' : label.p[i]);
    buf_add_str(out, "] ");
    buf_add_span(out, span_cut_utf8(parent_title, FINGERPRINT_TITLE_MAX - out->n));
    return buf_span(out);
}

/* Continues a route at a split cause. Returns the existing part, or NULL if the route ends. */
static const struct group *enter_part(struct engine *e, struct group_subject subject,
                                      struct group_route *route) {
    const struct group *parent = route->model, *part = NULL;
    struct buf label = {.max = SIZE_MAX};
    if (read_label(e, subject, parent->image.rules.split_by, &label)) {
        const uint64_t hash = hash64(buf_span(&label), parent->image.key);
        const uint64_t key = GROUP_KEY_V2_END + hash % (GROUP_KEY_V3_END - GROUP_KEY_V2_END);
        part = cause_primary(&e->st, key);
        if (part == NULL && has_room_for_part(&e->st, parent)) {
            route->key = key;
            route->title = write_part_title(buf_span(&label),
                                            title_without_host(parent->image.title), &e->title);
        }
    }
    buf_release(&label);
    return part;
}

/* The cause that takes over all letters of `g`: its merge target, or its parent once the split is undone. */
static const struct group *replacement_of(const struct engine_state *st, const struct group *g) {
    const struct group_rules *r = &g->image.rules;
    if (r->merged_into != 0)
        return cause_primary(st, r->merged_into);
    const struct group *parent = r->split_from != 0 ? cause_primary(st, r->split_from) : NULL;
    return parent != NULL && parent->image.rules.split_by.n == 0 ? parent : NULL;
}

bool group_route(struct engine *e, uint64_t key, struct group_subject subject,
                 struct group_route *ret) {
    struct group_route route = {.key = key};
    const struct group *g = cause_primary(&e->st, key);
    for (unsigned hops = 0; g != NULL && hops < HOPS_MAX; hops++) {
        const struct record_group *r = &g->image;
        route = (struct group_route){.key = r->key,
                                     .model = g,
                                     .title = title_without_host(r->title),
                                     .is_mixed = route.is_mixed || r->is_explicit ||
                                                 r->rules.merged_into != 0};
        g = r->rules.split_by.n > 0 ? enter_part(e, subject, &route) : replacement_of(&e->st, g);
    }
    if (route.key == key)
        return false;
    *ret = route;
    return true;
}

/* -- deciding ---------------------------------------------------------------------------------- */

/* The engine finds these two by their texts. */
static bool is_reserved(const struct group *g) {
    return span_equal_str(g->image.title, OTHER_CAUSES_TITLE) ||
           (g->image.reason == REASON_UNROUTABLE &&
            span_equal_str(g->image.error_class, DAMAGE_CLASS));
}

static const char *refuse_target(const struct engine_state *st, const struct group *g,
                                 uint64_t target_key) {
    const struct group *target = cause_primary(st, target_key);
    if (target == NULL || !span_equal(group_owner(st, target), group_owner(st, g)))
        return "the target must be a cause of the same queue";
    if (target == g)
        return "a cause cannot be merged into itself";
    if (is_reserved(target))
        return "the groups of damaged messages and of other causes cannot be merged";
    if (target->image.rules.split_by.n > 0 || replacement_of(st, target) != NULL)
        return "the target is itself merged or split; use the cause that has its letters";
    return NULL;
}

static const char *refuse_split_change(const struct engine_state *st, const struct group *g) {
    for (const struct group *part = NULL; (part = part_next(st, g, part));) {
        const struct group_rules *r = &part->image.rules;
        if (group_has_routes(&part->image))
            return "a part of this cause is merged or split; undo that first";
        if (r->task != REGROUP_NONE && g->image.rules.split_by.n == 0)
            return "the letters of the previous split are still being moved; retry shortly";
    }
    return NULL;
}

/* Alerts name the cause that receives the letters, so a mute on one that receives none would have no effect. */
static const char *refuse_mute(const struct engine_state *st, const struct group *g,
                               const struct group_change *change) {
    const struct group_rules *r = &g->image.rules;
    if (!change->has_muted || !change->is_muted || r->is_muted || r->split_by.n > 0)
        return NULL;
    const bool is_superseded = r->is_retired && r->successor_count > 0 && !r->is_merge_target &&
                               !g->image.is_explicit && cause_is_empty(st, g->image.key);
    if (is_superseded || replacement_of(st, g) != NULL)
        return "its letters go to other causes; mute those instead";
    return NULL;
}

const char *engine_group_refusal(const struct engine *e, uint64_t key,
                                 const struct group_change *change) {
    const struct group *g = cause_primary(&e->st, key);
    if (g == NULL)
        return NULL;
    if (!change->has_merge && !change->has_split)
        return refuse_mute(&e->st, g, change);
    const struct group_rules *r = &g->image.rules;
    const bool is_undo = change->has_merge ? change->merge_into == 0 : change->split_by.n == 0;
    const bool is_repeated = change->has_merge ? change->merge_into == r->merged_into
                                               : span_equal(change->split_by, r->split_by);
    if (is_repeated)
        return NULL;
    if (is_reserved(g))
        return "the groups of damaged messages and of other causes cannot be merged or split";
    if (!is_undo && r->split_by.n > 0)
        return "the cause is split; undo that first";
    if (!is_undo && r->merged_into != 0)
        return "the cause is merged; undo that first";
    if (!is_undo && replacement_of(&e->st, g) != NULL)
        return "the cause is a part of a split that was undone";
    if (change->has_split)
        return refuse_split_change(&e->st, g);
    return is_undo ? NULL : refuse_target(&e->st, g, change->merge_into);
}

static void require_task(struct record_group *image, enum regroup_task task) {
    if (image->rules.task < task)
        image->rules.task = task;
}

/* True if the rules can send letters of the cause `from` to the cause of `g`. */
static bool is_downstream(const struct engine_state *st, uint64_t from, const struct group *g) {
    for (unsigned hops = 0; g != NULL && hops < HOPS_MAX; hops++) {
        const struct group *upper = cause_primary(st, from);
        for (unsigned n = 0; upper != NULL && n < HOPS_MAX; n++) {
            if (upper == g)
                return true;
            upper = cause_primary(st, upper->image.rules.merged_into);
        }
        g = cause_primary(st, g->image.rules.split_from);
    }
    return false;
}

static bool has_other_merge(const struct engine_state *st, const struct group *merged) {
    for (const struct group *g = NULL; (g = sibling_next(st, merged, g));)
        if (g != merged && g->image.rules.merged_into == merged->image.rules.merged_into)
            return true;
    return false;
}

/* The new image of `other` when the rules of `g` change. False if it is not concerned. */
static bool adjust_sibling(const struct engine_state *st, const struct group *g,
                           const struct group_change *c, const struct group *other,
                           struct record_group *image) {
    const uint64_t old_target = g->image.rules.merged_into;
    if (c->has_split) {
        if (c->split_by.n > 0 || other->image.rules.split_from != g->image.key ||
            cause_is_empty(st, other->image.key))
            return false;
        require_task(image, REGROUP_FOLLOW);
    } else if (c->merge_into != 0) {
        if (other->image.key != c->merge_into)
            return false;
        image->rules.is_merge_target = true;
        if (group_is_outdated(image) && !group_is_outdated(&other->image))
            group_set_upgraded(image); /* its key came from a fingerprint */
        image->owner = image->owner.n > 0 ? image->owner : g->image.owner;
        image->note = image->note.n > 0 ? image->note : g->image.note;
    } else {
        if (old_target == 0 || !is_downstream(st, old_target, other) ||
            (other->image.key != old_target && cause_is_empty(st, other->image.key)))
            return false;
        if (other->image.key == old_target)
            image->rules.is_merge_target = has_other_merge(st, g);
        require_task(image, REGROUP_RECOMPUTE);
    }
    return true;
}

/* Passes a mute or unmute of `g` on to `other` if that is a part of it, at any depth. False if nothing changes. */
static bool inherit_mute(const struct engine_state *st, const struct group *g,
                         const struct group_change *c, const struct group *other,
                         struct record_group *image) {
    if (!c->has_muted || image->rules.is_muted == c->is_muted)
        return false;
    for (unsigned hops = 0; other != NULL && other != g && hops < HOPS_MAX; hops++)
        other = cause_primary(st, other->image.rules.split_from);
    if (other == g)
        image->rules.is_muted = c->is_muted;
    return other == g;
}

/* Returns the size of the records, and appends them if `writes`. */
static size_t adjust_siblings(struct engine *e, const struct group *g,
                              const struct group_change *change, bool writes) {
    const bool moves_letters = change->has_merge || change->has_split;
    if (!moves_letters && !change->has_muted)
        return 0;
    size_t bytes = 0;
    for (const struct group *other = NULL; (other = sibling_next(&e->st, g, other));) {
        struct record_group image = other->image;
        if (other == g)
            continue;
        const bool is_adjusted = moves_letters && adjust_sibling(&e->st, g, change, other, &image);
        if (!inherit_mute(&e->st, g, change, other, &image) && !is_adjusted)
            continue;
        bytes += group_bytes(&image);
        if (writes)
            append_group(e, &image);
    }
    return bytes;
}

size_t group_rules_plan(struct engine *e, const struct group_change *change,
                        struct record_group *image) {
    if ((change->has_merge && image->rules.merged_into != 0 && change->merge_into == 0) ||
        (change->has_split && image->rules.split_by.n > 0 && change->split_by.n == 0))
        image->rules.successor_count = 0; /* its letters return */
    if (change->has_muted)
        image->rules.is_muted = change->is_muted;
    if (change->has_merge)
        image->rules.merged_into = change->merge_into;
    if (change->has_split)
        image->rules.split_by = change->split_by;
    if (change->merge_into != 0 || change->split_by.n > 0)
        require_task(image, REGROUP_FOLLOW);
    return adjust_siblings(e, cause_primary(&e->st, image->key), change, false);
}

void group_rules_append(struct engine *e, const struct group_change *change, uint64_t key) {
    (void)adjust_siblings(e, cause_primary(&e->st, key), change, true);
    if (change->has_merge || change->has_split)
        e->regroup = (struct regroup_cursor){0};
}
