#include "model/content/placeholder.h"

/* Stored failures do not say who wrote their texts, so these lists follow the front ends and the connectors. */
static const char *const classes[] = {"lease_expired",
                                      "returned",
                                      "nacked",
                                      "connection_lost",
                                      "MaxDeliveryCountExceeded",
                                      "TTLExpiredException",
                                      "attempt_timeout",
                                      NULL};
static const char *const errors[] = {
    "rejected", "abandoned", "parked", "unknown error", "the transaction was rolled back", NULL};

static bool is_listed(struct span text, const char *const *list) {
    while (*list != NULL && !span_equal_str(text, *list))
        list++;
    return *list != NULL;
}

/* A class without a message is no error either: a source uses the name of a task as one. */
bool error_is_placeholder(struct span error_class, struct span error, struct span detail) {
    return detail.n == 0 &&
           (error.n == 0 || is_listed(error_class, classes) || is_listed(error, errors));
}
