#include "sources/postgres/lookup.h"

#include "base/crash.h"
#include "base/mem.h"

#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>

enum { WAIT_MS = 2 };

/* The caller and the thread each have a reference. */
struct lookup {
    char *host;
    struct host_addresses found;
    int error;
    atomic_bool is_done;
    atomic_int references;
};

static void lookup_drop(struct lookup *l) {
    if (atomic_fetch_sub(&l->references, 1) > 1)
        return;
    free(l->host);
    free(l);
}

static void *lookup_main(void *argument) {
    crash_register_thread("resolver");
    struct lookup *l = argument;
    struct host_addresses *found = &l->found;
    struct addrinfo *list = NULL;
    l->error = getaddrinfo(l->host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &list);
    for (const struct addrinfo *a = list; a != NULL && found->count < HOST_ADDRESSES_MAX;
         a = a->ai_next)
        found->count += getnameinfo(a->ai_addr, a->ai_addrlen, found->items[found->count],
                                    sizeof *found->items, NULL, 0, NI_NUMERICHOST) == 0;
    if (list != NULL)
        freeaddrinfo(list);
    atomic_store(&l->is_done, true);
    lookup_drop(l);
    return NULL;
}

static bool await_lookup(struct source_context *context, struct lookup *l) {
    pthread_t thread;
    const int error = pthread_create(&thread, NULL, lookup_main, l);
    if (error != 0) {
        atomic_store(&l->references, 1);
        return source_fail(context, "cannot start a thread: %s", strerror(error));
    }
    while (!atomic_load(&l->is_done)) {
        if (source_is_stopping(context)) {
            pthread_detach(thread);
            return source_fail(context, "interrupted while looking up %s", l->host);
        }
        (void)poll(NULL, 0, WAIT_MS);
    }
    pthread_join(thread, NULL);
    return l->found.count > 0 || source_fail(context, "cannot look up %s: %s", l->host,
                                             gai_strerror(l->error ? l->error : EAI_NONAME));
}

bool postgres_look_up(struct source_context *context, const char *host,
                      struct host_addresses *ret) {
    struct lookup *l = mem_alloc(sizeof *l);
    *l = (struct lookup){.host = mem_strdup(host), .references = 2};
    const bool ok = await_lookup(context, l);
    if (ok)
        *ret = l->found;
    lookup_drop(l);
    return ok;
}
