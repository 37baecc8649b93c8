#include "engine/distinctions.h"
#include "base/mem.h"
#include "engine/application_frames.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"
#include "engine/store/context.h"
#include "model/stacktrace/trace.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PATHS_MAX = 32,  /* traces read for one reply; further causes are told apart by their keys */
    TWINS_MAX = 16,  /* the same for a cause with more twins */
    PATH_FRAMES = 5, /* as many as the grouping uses */
    NAME_BYTES_MAX = 100,
};

/* The properties that are compared, in the order of preference. */
enum trait {
    TRAIT_SOURCE,
    TRAIT_REASON,
    TRAIT_CLASS,
    TRAIT_FRAME,
    TRAIT_LINE = TRAIT_FRAME + PATH_FRAMES,
    TRAIT_COUNT
};

/* The innermost distinct frames of a cause. None means that they are unknown. */
struct call_path {
    uint64_t key;
    size_t count;
    struct buf frames[PATH_FRAMES];
    char line[12]; /* of the innermost frame; empty if unknown */
};

/* -- callers --------------------------------------------------------------------------------- */

static void add_frame(struct call_path *path, const struct trace_frame *f) {
    size_t start = f->file.n;
    while (start > 0 && f->file.p[start - 1] != '/' && f->file.p[start - 1] != '\\')
        start--;
    const struct span file = start > 0 ? span_of(f->file.p + start, f->file.n - start) : f->file;
    const bool has_both = f->function.n > 0 && file.n > 0;
    struct buf text = {.max = SIZE_MAX};
    buf_add_span(&text, span_cut_utf8(f->function, NAME_BYTES_MAX));
    buf_add_str(&text, has_both ? " (" : "");
    buf_add_span(&text, span_cut_utf8(file, NAME_BYTES_MAX));
    buf_add_str(&text, has_both ? ")" : "");
    bool is_new = span_is_utf8(buf_span(&text));
    for (size_t i = 0; i < path->count; i++)
        is_new &= !span_equal(buf_span(&path->frames[i]), buf_span(&text));
    if (is_new && path->count == 0 && f->line != 0)
        snprintf(path->line, sizeof path->line, "%" PRIu32, f->line);
    if (is_new)
        path->frames[path->count++] = text;
    else
        buf_release(&text);
}

static const struct slot *oldest_letter(const struct engine_state *st, uint64_t key) {
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        const uint32_t dead = letters_first(st, &g->dead);
        const uint32_t place = dead != 0 ? dead : letters_first(st, &g->moved);
        if (place != 0)
            return slot_at(st, letter_at(st, place)->slot);
    }
    return NULL;
}

static void read_path(struct engine *e, const struct group *g, struct call_path *path) {
    const struct slot *letter = oldest_letter(&e->st, path->key);
    if (letter == NULL || g->image.is_explicit)
        return;
    struct record_event failure;
    const struct failure_facts facts = mask_cause(e, letter, letter_facts(e, letter, &failure));
    const struct json *rules = engine_frame_rules(e, group_owner(&e->st, g));
    struct trace t;
    if (!trace_parse_with(facts.masked_detail.n > 0 ? facts.masked_detail : facts.detail, rules,
                          &t))
        return;
    for (const struct trace_exception *x = t.chain; x < t.chain + t.count; x++) {
        const struct trace_frames *frames = trace_key_frames(&t, x);
        for (size_t i = 0; i < frames->count && path->count < PATH_FRAMES; i++)
            add_frame(path, &frames->items[i]);
    }
}

/* NULL if the frames are unknown. */
static const struct call_path *path_of(struct distinctions *d, const struct group *g) {
    size_t i = 0;
    while (i < d->path_count && d->paths[i].key != g->image.key)
        i++;
    if (i == PATHS_MAX)
        return NULL;
    if (d->paths == NULL)
        d->paths = mem_alloc(PATHS_MAX * sizeof *d->paths);
    if (i == d->path_count) {
        d->paths[d->path_count++] = (struct call_path){.key = g->image.key};
        read_path(d->engine, g, &d->paths[i]);
    }
    return d->paths[i].count > 0 ? &d->paths[i] : NULL;
}

/* -- comparison ------------------------------------------------------------------------------ */

/* Returns false if the value is unknown. TRAIT_FRAME + n is the nth caller. */
static bool read_trait(struct distinctions *d, const struct group *g, size_t trait,
                       struct span *ret_value) {
    if (trait < TRAIT_FRAME) {
        *ret_value = trait == TRAIT_SOURCE   ? group_owner(&d->engine->st, g)
                     : trait == TRAIT_REASON ? span_str(reason_name(g->image.reason))
                                             : g->image.error_class;
        return true;
    }
    const struct call_path *path = path_of(d, g);
    if (path == NULL || (trait == TRAIT_LINE && path->line[0] == '\0'))
        return false;
    *ret_value =
        trait == TRAIT_LINE ? span_str(path->line) : buf_span(&path->frames[trait - TRAIT_FRAME]);
    return true;
}

static void add_part(struct buf *out, const char *label, struct span value) {
    buf_add_str(out, out->n > 0 ? ", " : "");
    buf_add_str(out, label);
    buf_add_span(out, value);
}

static const char *label_of(size_t trait, struct span value) {
    switch (trait) {
    case TRAIT_SOURCE:
        return "from queue ";
    case TRAIT_REASON:
        return "reason ";
    case TRAIT_CLASS:
        return value.n > 0 ? "reported as " : "no error class";
    case TRAIT_FRAME:
        return "raised in ";
    case TRAIT_LINE:
        return "at line ";
    default:
        return value.n > 0 ? "called from " : "no further caller";
    }
}

/* Returns their number, or more than TWINS_MAX. A cause without letters is not listed by default, so it is no twin of one
 * that has some. */
static size_t find_twins(const struct engine_state *st, const struct group_view *v,
                         const struct group *ret[static TWINS_MAX + 1]) {
    const struct queue *scope = queue_by_name(st, v->queue);
    const bool is_empty = cause_is_empty(st, v->key);
    size_t n = 0;
    for (const struct group *g = NULL;
         scope && n <= TWINS_MAX && (g = group_next_titled(st, scope, v->title, v->culprit, g));) {
        const struct record_group *r = &g->image;
        if (r->key != v->key && g == cause_next_in(st, r->key, scope, NULL) &&
            (is_empty || !cause_is_empty(st, r->key)))
            ret[n++] = cause_primary(st, r->key);
    }
    return n;
}

struct span distinction_of(struct distinctions *d, const struct group_view *g) {
    const struct group *own = cause_primary(&d->engine->st, g->key), *twins[TWINS_MAX + 1];
    size_t count = own != NULL ? find_twins(&d->engine->st, g, twins) : 0;
    d->text.max = SIZE_MAX;
    buf_clear(&d->text);
    struct span value, other;
    for (size_t trait = 0; trait < TRAIT_COUNT && count > 0 && count <= TWINS_MAX &&
                           read_trait(d, own, trait, &value);
         trait++) {
        size_t alike = 0;
        for (size_t i = 0; i < count; i++)
            if (!read_trait(d, twins[i], trait, &other) || span_equal(value, other))
                twins[alike++] = twins[i];
        if (alike < count)
            add_part(&d->text, label_of(trait, value), value);
        count = alike;
    }
    if (count > 0) {
        char key[GROUP_KEY_SIZE];
        group_key_write(g->key, key);
        add_part(&d->text, "key ", span_str(key));
    }
    return buf_span(&d->text);
}

void distinctions_release(struct distinctions *d) {
    for (size_t i = 0; i < d->path_count; i++)
        for (size_t k = 0; k < d->paths[i].count; k++)
            buf_release(&d->paths[i].frames[k]);
    free(d->paths);
    buf_release(&d->text);
}
