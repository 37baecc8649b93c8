#include "engine/dead_letters/group_versions.h"

enum { RUNNING_MS = 600000 }; /* since a version's last claim, because a busy worker makes none */

uint8_t group_version_find(const struct record_group *image, struct span version) {
    for (uint8_t i = 0; i < image->version_count; i++)
        if (span_equal(image->versions[i].name, version))
            return i;
    return VERSION_NONE;
}

/* The owner's group also keeps the totals for the letters in its dead-letter queues. */
static bool is_in_use(const struct engine_state *st, const struct group *g, uint8_t index) {
    for (const struct group *part = NULL;
         g->image.source.n == 0 && (part = cause_next_in(st, g->image.key, NULL, part));) {
        const uint8_t i = group_version_find(&part->image, g->image.versions[index].name);
        if (i != VERSION_NONE && part->version_users[i] > 0)
            return true;
    }
    return g->version_users[index] > 0;
}

uint8_t group_version_add(const struct engine_state *st, struct record_group *image,
                          struct span version) {
    uint8_t vacant = VERSION_NONE;
    if (image->version_count < GROUP_VERSIONS_STORED) {
        vacant = image->version_count++;
    } else {
        /* Entries in use keep their indexes. The others move up, which drops the oldest. */
        const struct group *g = group_by_number(st, image->group);
        for (uint8_t i = 0; i < GROUP_VERSIONS_STORED; i++) {
            if (is_in_use(st, g, i))
                continue;
            if (vacant != VERSION_NONE)
                image->versions[vacant] = image->versions[i];
            vacant = i;
        }
    }
    if (vacant != VERSION_NONE)
        image->versions[vacant] = (struct group_version){.name = version};
    return vacant;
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
