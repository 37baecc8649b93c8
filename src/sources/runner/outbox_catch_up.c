#include "sources/runner/outbox_catch_up.h"

#include "engine/outbox.h"
#include "engine/sources.h"
#include "net/loop.h"
#include "sources/runner/runner.h"

uint64_t catch_up_ticket(struct sources *all) {
    return ++sources_catch_ups(all)->last_ticket;
}

static enum catch_up_state poll_source(struct sources *all, struct span name,
                                       const struct catch_up_request *request) {
    const struct runner *r = sources_find_runner(all, name);
    if (r == NULL)
        return CATCH_UP_BEHIND;
    /* A closing runner may still have the definition that its successor replaces. */
    const enum catch_up_state state =
        r->is_closing ? CATCH_UP_READING
                      : outbox_request_read(r->reader, request->queue, request->ticket);
    if (state != CATCH_UP_READING)
        return state;
    const struct service *service = r->service;
    const bool is_stopped =
        r->is_paused || service->draining ||
        (!r->is_closing && r->sessions[PART_READER]->retry_at >= request->deadline);
    return is_stopped || loop_now(service->loop) >= request->deadline ? CATCH_UP_BEHIND
                                                                      : CATCH_UP_READING;
}

struct catch_up_status catch_up_poll(struct sources *all, const struct catch_up_request *request) {
    struct catch_up_status status = {.state = CATCH_UP_DONE};
    const struct engine *e = sources_service(all)->engine;
    struct span name;
    for (size_t i = 0; engine_outbox_next_for(e, request->queue, &i, &name);) {
        const enum catch_up_state state = poll_source(all, name, request);
        if (state > status.state)
            status = (struct catch_up_status){state, name};
    }
    return status;
}

void catch_up_wait(struct sources *all, struct catch_up_waiter *w) {
    w->link = &sources_catch_ups(all)->first_waiter;
    w->next = *w->link;
    if (w->next != NULL)
        w->next->link = &w->next;
    *w->link = w;
}

void catch_up_cancel(struct catch_up_waiter *w) {
    if (w->link == NULL)
        return;
    *w->link = w->next;
    if (w->next != NULL)
        w->next->link = w->link;
    w->link = NULL;
}

void catch_up_notify(struct sources *all) {
    for (struct catch_up_waiter *w = sources_catch_ups(all)->first_waiter, *next; w != NULL;
         w = next) {
        next = w->next;
        if (catch_up_poll(all, &w->request).state != CATCH_UP_READING) {
            catch_up_cancel(w);
            w->wake(w);
        }
    }
}
