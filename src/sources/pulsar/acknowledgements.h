/* The entries that a subscription has acknowledged, as the admin API reports them. Pure functions. */
#pragma once

#include "base/json.h"

/* The entry is -1 before a ledger's first one. */
struct pulsar_position {
    int64_t ledger, entry;
};

struct pulsar_position pulsar_position_at(int64_t ledger, int64_t entry);
bool pulsar_position_is_before(struct pulsar_position a, struct pulsar_position b);
/* Reads a member such as "3:7". False if it is missing or invalid. */
bool pulsar_position_read(const struct json *object, const char *member,
                          struct pulsar_position *ret);

struct pulsar_acknowledgements {
    struct pulsar_position cursor; /* it and all earlier entries are acknowledged */
    struct buf ranges;             /* of later ones, in ascending order */
};

/* `cursor` is a member of `cursors` in a topic's internalStats, or NULL. Release the result also after a failure. */
bool pulsar_acknowledgements_read(struct pulsar_acknowledgements *a, const struct json *cursor);
void pulsar_acknowledgements_release(struct pulsar_acknowledgements *a);
bool pulsar_acknowledgements_contain(const struct pulsar_acknowledgements *a,
                                     struct pulsar_position p);
