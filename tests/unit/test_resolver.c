/* The resolver with a mock lookup function. */
#include "check.h"

#include "outbound/resolver.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum { SLOW_NAMES = 50 };
static sem_t gate;
static atomic_int lookups;

static void mock_lookup(const char *host, struct address_list *list) {
    if (strncmp(host, "slow", 4) == 0)
        sem_wait(&gate);
    else
        lookups++;
    list->count = strcmp(host, "good") == 0;
}

static void wait_for_lookups(int event_fd, eventfd_t count) {
    for (eventfd_t n = 0; count > 0; count -= n)
        CHECK(eventfd_read(event_fd, &n) == 0);
}

static unsigned resolve(struct resolver *r, const char *host, int64_t now) {
    if (resolver_get(r, host, now) == NULL)
        wait_for_lookups(r->event_fd, 1);
    return resolver_get(r, host, now)->count;
}

static void slow_names_delay_neither_other_names_nor_the_release(void) {
    struct resolver r = {.lookup = mock_lookup, .event_fd = eventfd(0, 0)};
    for (int i = 0; i < 2 * SLOW_NAMES; i++) {
        char host[16];
        snprintf(host, sizeof host, "slow%d", i % SLOW_NAMES);
        CHECK(resolver_get(&r, host, 0) == NULL);
    }
    CHECK_EQ(r.by_host.count, SLOW_NAMES);
    CHECK(resolve(&r, "good", 0) == 1);
    resolver_release(&r);
    for (int i = 0; i < SLOW_NAMES; i++)
        sem_post(&gate);
    wait_for_lookups(r.event_fd, SLOW_NAMES);
    close(r.event_fd);
}

static void failures_expire_sooner_than_addresses(void) {
    struct resolver r = {.lookup = mock_lookup, .event_fd = eventfd(0, 0)};
    const int steps[][2] = {{0, 2}, {500, 2}, {5000, 3}, {30000, 5}}; /* time, lookups so far */
    lookups = 0;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        CHECK(resolve(&r, "good", steps[i][0]) != 0 && resolve(&r, "bad", steps[i][0]) == 0);
        CHECK_EQ(lookups, steps[i][1]);
    }
    resolver_release(&r);
    close(r.event_fd);
}

int main(void) {
    sem_init(&gate, 0, 0);
    RUN(slow_names_delay_neither_other_names_nor_the_release);
    RUN(failures_expire_sooner_than_addresses);
    return check_done();
}
