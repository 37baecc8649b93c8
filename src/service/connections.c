#include "service/connections.h"

#include "service/service.h"

void connections_register(struct service *s, struct connection_directory *d) {
    d->next = s->connections;
    s->connections = d;
}

void connections_unregister(struct service *s, const struct connection_directory *d) {
    struct connection_directory **link = &s->connections;
    while (*link != NULL && *link != d)
        link = &(*link)->next;
    if (*link != NULL)
        *link = d->next;
}

void connections_visit(const struct service *s, const struct connection_visitor *visitor) {
    for (const struct connection_directory *d = s->connections; d != NULL; d = d->next)
        d->visit(d->self, visitor);
}
