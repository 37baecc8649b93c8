/* GET /queues/{queue}/ambiguous: the error queues whose letters may have failed in this queue. */
#include "engine/ambiguous.h"
#include "api/access.h"
#include "api/front.h"
#include "api/view.h"

void handle_queue_ambiguous(struct call *c) {
    struct queue_view queue;
    if (engine_queue_brief(call_engine(c), c->queue, &queue) != OK) {
        reply_error(&c->reply, ERR_NO_QUEUE);
        return;
    }
    struct ambiguous_letters all;
    c->comes_again = !engine_ambiguous_letters(call_engine(c), c->queue, &all);
    if (c->comes_again)
        return;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    json_name(&w, "ambiguous_letters");
    json_begin(&w, '[');
    for (size_t i = 0; i < all.count; i++) {
        if (!call_permits(c, ACTION_INSPECT, all.items[i].queue))
            continue;
        json_begin(&w, '{');
        view_text(&w, "queue", all.items[i].queue);
        view_number(&w, "count", all.items[i].count);
        json_end(&w, '}');
    }
    json_end(&w, ']');
    view_flag(&w, "complete", !all.is_incomplete);
    json_end(&w, '}');
}
