#include "engine/inspect/causes/retry_views.h"

#include "diagnosis/fingerprint/host.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/store/cause_status.h"

#include <sys/param.h>

const struct group_rules *retrying_rules(const struct engine *e, const struct retry_cause *c) {
    const struct group *g = cause_primary(&e->st, c->image.key);
    if (g == NULL && c->image.rules.split_from != 0)
        g = cause_primary(&e->st, c->image.rules.split_from);
    return g != NULL ? &g->image.rules : &c->image.rules;
}

struct span cause_shown_title(const struct engine_state *st, const struct group *g,
                              const struct retry_cause *retries) {
    if (g == NULL)
        return retries != NULL ? retries->image.title : (struct span){0};
    if (retries == NULL || retries->count == 0)
        return g->image.title;
    const struct span title = retries->image.title, host = title_host(g->image.title);
    if (title_host(title).n > 0 && !cause_has_letters(st, g->image.key))
        return title;
    return host.n > 0 && host_is_in(title, host) ? g->image.title
                                                 : title_without_host(g->image.title);
}

size_t retrying_sample(const struct engine *e, const struct retry_cause *c, uint64_t *ret_ids,
                       size_t max) {
    const uint64_t *recent = (const void *)c->recent_ids.p;
    const size_t size = c->recent_ids.n / sizeof *recent;
    size_t count = 0;
    for (size_t age = 1; age <= size && count < MIN(max, c->count); age++) {
        const uint64_t id = recent[(c->recent_next + size - age) % size];
        const uint32_t i = slot_find(&e->st, id);
        size_t first = 0;
        for (ret_ids[count] = id; ret_ids[first] != id;)
            first++;
        count += first == count && i != 0 && slot_retry_cause(&e->st, slot_at(&e->st, i)) == c;
    }
    return count;
}
