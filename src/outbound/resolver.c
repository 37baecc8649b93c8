#include "outbound/resolver.h"

#include "base/crash.h"
#include "base/hash.h"
#include "base/mem.h"

#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum { CACHE_MS = 30000, SWEEP_MS = 1000, ENTRIES_MAX = 16384 };

struct resolver_entry {
    struct hash_link by_host; /* first */
    struct resolver_entry *next;
    atomic_int references; /* the resolver and the lookup thread */
    atomic_bool is_done;
    resolver_lookup *lookup;
    int event_fd; /* a duplicate, because the thread may outlive the resolver */
    int64_t started_at;
    bool is_swept; /* it was already done at the last sweep */
    struct address_list addresses;
    char host[];
};

/* Alternates between IPv4 and IPv6, so that an unreachable family costs one connection attempt. */
void resolver_system_lookup(const char *host, struct address_list *list) {
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    if (getaddrinfo(host, NULL, &hints, &found) != 0)
        return;
    struct address_list families[2] = {0};
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        struct address_list *f = &families[a->ai_family != found->ai_family];
        if (f->count < ADDRESS_LIST_MAX / 2 && ip_address_of(a->ai_addr, &f->items[f->count]))
            f->count++;
    }
    freeaddrinfo(found);
    for (unsigned i = 0; i < ADDRESS_LIST_MAX; i++) {
        if (i / 2 < families[i % 2].count)
            list->items[list->count++] = families[i % 2].items[i / 2];
    }
}

static void entry_unref(struct resolver_entry *e) {
    if (atomic_fetch_sub(&e->references, 1) == 1)
        free(e);
}

static void *run_lookup(void *arg) {
    crash_register_thread("resolver");
    struct resolver_entry *e = arg;
    int event_fd = e->event_fd;
    e->lookup(e->host, &e->addresses);
    e->is_done = true;
    entry_unref(e);
    (void)eventfd_write(event_fd, 1);
    close(event_fd);
    return NULL;
}

static bool start_lookup(struct resolver *r, const char *host, uint64_t hash, int64_t now) {
    int event_fd = r->by_host.count < ENTRIES_MAX ? fcntl(r->event_fd, F_DUPFD_CLOEXEC, 0) : -1;
    if (event_fd < 0)
        return false;
    size_t host_size = strlen(host) + 1;
    struct resolver_entry *e = mem_alloc(sizeof *e + host_size);
    memcpy(e->host, host, host_size);
    e->references = 2;
    e->lookup = r->lookup;
    e->event_fd = event_fd;
    e->started_at = now;
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_lookup, e) != 0) {
        close(event_fd);
        free(e);
        return false;
    }
    pthread_detach(thread);
    e->next = r->entries;
    r->entries = e;
    hash_table_add(&r->by_host, &e->by_host, hash);
    return true;
}

/* Removes failures and old results. Each survives one sweep, so that the calls that waited for it see it. */
static void sweep(struct resolver *r, int64_t now) {
    bool was_idle = now >= r->sweep_at + SWEEP_MS;
    r->sweep_at = now + SWEEP_MS;
    for (struct resolver_entry **link = &r->entries, *e; (e = *link) != NULL;) {
        bool is_done = e->is_done;
        if (is_done && (e->is_swept || was_idle) &&
            (e->addresses.count == 0 || now >= e->started_at + CACHE_MS)) {
            *link = e->next;
            hash_table_remove(&r->by_host, &e->by_host);
            entry_unref(e);
        } else {
            e->is_swept = is_done;
            link = &e->next;
        }
    }
}

const struct address_list *resolver_get(struct resolver *r, const char *host, int64_t now) {
    static const struct address_list none;
    if (now >= r->sweep_at)
        sweep(r, now);
    uint64_t hash = hash64(span_str(host), 0);
    for (struct hash_link *l = hash_table_first(&r->by_host, hash); l; l = hash_table_next(l)) {
        const struct resolver_entry *e = (struct resolver_entry *)l;
        if (strcmp(e->host, host) == 0)
            return e->is_done ? &e->addresses : NULL;
    }
    return start_lookup(r, host, hash, now) ? NULL : &none;
}

void resolver_release(struct resolver *r) {
    for (struct resolver_entry *e = r->entries, *next; e != NULL; e = next) {
        next = e->next;
        entry_unref(e);
    }
    hash_table_release(&r->by_host);
}
