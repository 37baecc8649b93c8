#include "engine/inspect/causes/group_versions.h"

enum { RUNNING_MS = 600000 }; /* since a version's last claim, because a busy worker makes none */

uint8_t group_version_find(const struct record_group *image, struct span version) {
    for (uint8_t i = 0; i < image->version_count; i++)
        if (span_equal(image->versions[i].name, version))
            return record_group_version_id(image, i);
    return VERSION_NONE;
}

/* The owner's group also keeps the totals for the letters in its dead-letter queues. */
static bool is_in_use(const struct engine_state *st, const struct group *g, uint8_t index) {
    for (const struct group *part = NULL;
         g->image.source.n == 0 && (part = cause_next_in(st, g->image.key, NULL, part));) {
        const uint8_t id = group_version_find(&part->image, g->image.versions[index].name);
        if (group_version_use(part, id).messages > 0)
            return true;
    }
    return group_version_use(g, record_group_version_id(&g->image, index)).messages > 0;
}

static uint8_t index_to_drop(const struct engine_state *st, const struct group *g) {
    for (uint8_t i = 0; i < GROUP_VERSIONS_STORED; i++)
        if (!is_in_use(st, g, i))
            return i;
    return 0;
}

static uint8_t free_id(const struct group *g) {
    uint8_t id = 0;
    while (id < VERSION_NONE && (group_version_use(g, id).messages > 0 ||
                                 record_group_version_index(&g->image, id) != VERSION_NONE))
        id++;
    return id;
}

uint8_t group_version_add(const struct engine_state *st, struct record_group *image,
                          struct span version) {
    if (image->version_count < GROUP_VERSIONS_STORED) {
        image->versions[image->version_count] = (struct group_version){.name = version};
        return image->version_count++;
    }
    const struct group *g = group_by_number(st, image->group);
    const uint8_t id = free_id(g), dropped = index_to_drop(st, g), last = GROUP_VERSIONS_STORED - 1;
    if (id == VERSION_NONE)
        return id;
    for (uint8_t i = 0; i < last; i++) {
        const uint8_t from = (uint8_t)(i + (i >= dropped));
        image->versions[i] = image->versions[from];
        image->version_ids[i] = record_group_version_id(image, from);
    }
    image->versions[last] = (struct group_version){.name = version};
    image->version_ids[last] = id;
    image->has_version_ids = true;
    return id;
}

bool group_version_is_superseded(const struct queue *q, int64_t now,
                                 const struct record_group *image, struct span version) {
    if (q->claimers == NULL || group_version_find(image, version) == VERSION_NONE)
        return false;
    int64_t deployed_at = 0, successor_at = 0;
    for (const struct claimer *c = q->claimers; c < q->claimers + CLAIMERS; c++) {
        const struct span name = span_of(c->version, c->bytes);
        if (span_equal(name, version))
            /* After a restart, the first claim follows the earlier failures and does not date the deployment. */
            deployed_at = c->first_at <= image->last_seen ? c->first_at : 0;
        else if (now - c->at <= RUNNING_MS && c->first_at > successor_at &&
                 group_version_find(image, name) == VERSION_NONE)
            successor_at = c->first_at;
    }
    return successor_at != 0 && successor_at >= deployed_at;
}
