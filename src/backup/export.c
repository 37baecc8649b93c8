#include "backup/export.h"

#include "api/messages/story.h"
#include "api/view.h"
#include "backup/bounded_io.h"
#include "backup/files.h"
#include "backup/verifier.h"
#include "base/json_merge.h"
#include "engine/kept_copies.h"
#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/upkeep.h"
#include "log/log_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

struct walk {
    struct backup_export *export;
    struct engine *engine;
    struct buf line;
    bool wants_parking; /* this pass writes the letters that park their key, or else all others */
};

static void show_death(struct message_view *m) {
    m->is_letter = true;
    m->is_outbound = false;
    m->reason = m->death.reason != REASON_NONE ? m->death.reason : REASON_MANUAL;
    m->died_at = m->death.at != 0 ? m->death.at : m->updated_at;
}

static bool waits_in_dead_letter_queue(const struct message_view *m) {
    bool is_unfinished =
        m->state == STATE_PENDING || m->state == STATE_PROCESSING || m->state == STATE_PARKED;
    return is_unfinished && m->source.n > 0 && m->death.reason != REASON_NONE;
}

/* Makes `status` decide whether an import creates a dead letter or a pending message. */
static void normalize(struct engine *e, bool is_stored_elsewhere, struct message_view *m) {
    m->lease_expires_at = m->kept_until = 0;
    if (engine_sent_view_as_dead(e, m))
        return;
    if (is_stored_elsewhere || m->is_outbound) {
        m->state = STATE_DEAD;
        show_death(m);
    } else if (waits_in_dead_letter_queue(m)) {
        show_death(m);
    } else if (m->state != STATE_DEAD && m->state != STATE_DISCARDED) {
        m->is_letter = m->is_unroutable = false;
        m->source = (struct span){0};
    }
}

static bool write_message(struct walk *w, const struct list *list, uint64_t id) {
    const struct backup_export *x = w->export;
    struct message_view m;
    if (engine_letter_parks_key(w->engine, id) != w->wants_parking ||
        engine_letter(w->engine, id, &m) != OK || (m.is_emptied && !m.is_damaged))
        return true;
    bool is_stored_elsewhere = !span_equal(m.queue, x->queue);
    enum state state = is_stored_elsewhere ? STATE_DEAD : m.state;
    if (is_stored_elsewhere != list->with_moved || !(x->states & 1U << state))
        return true;
    if (m.is_damaged) {
        x->skip(x->ctx, id);
        return true;
    }
    normalize(w->engine, is_stored_elsewhere, &m);
    struct json_writer json;
    buf_clear(&w->line);
    json_writer_init(&json, &w->line);
    story_write_message(w->engine, &m, VIEW_EXACT, x->backup_at, &json);
    if (w->wants_parking) {
        json_reopen(&w->line);
        buf_add_str(&w->line, ",\"parks_key\":true}");
    }
    return x->write(x->ctx, buf_span(&w->line));
}

static bool write_list(struct walk *w, struct list list) {
    uint64_t ids[LIMIT_BATCH];
    size_t count;
    do {
        count = 0;
        list.limit = LIMIT_BATCH;
        while (!engine_list_some(w->engine, w->export->queue, &list, ids, &count))
            continue;
        for (size_t i = 0; i < count; i++)
            if (!write_message(w, &list, ids[i]))
                return false;
    } while (count == LIMIT_BATCH);
    return true;
}

static bool write_pass(struct walk *w, bool wants_parking) {
    w->wants_parking = wants_parking;
    return write_list(w, (struct list){.state = -1}) &&
           write_list(w, (struct list){.state = STATE_DISCARDED}) &&
           write_list(w, (struct list){.state = STATE_DEAD, .with_moved = true});
}

/* An import has several batches. A parked message must not arrive before the letter that parks it. */
static bool write_messages(struct walk *w) {
    return write_pass(w, true) && write_pass(w, false);
}

static bool write_definition(struct walk *w, const struct queue_view *queue) {
    struct queue_amqp_view amqp;
    bool has_amqp = engine_queue_amqp(w->engine, queue->name, &amqp) == OK;
    struct json_writer json;
    json_writer_init(&json, &w->line);
    view_queue(queue, &(struct queue_more){.amqp = has_amqp ? &amqp : NULL}, &json);
    return w->export->write(w->export->ctx, buf_span(&w->line));
}

static enum err write_queue(struct backup_export *x, struct engine *e) {
    struct queue_view queue;
    enum err err = engine_queue_brief(e, x->queue, &queue);
    if (err != OK)
        return err;
    x->keys_parked_by_hand = queue.keys_parked_by_hand;
    struct walk w = {.export = x, .engine = e, .line.max = SIZE_MAX};
    bool is_done = x->is_definition ? write_definition(&w, &queue) : write_messages(&w);
    buf_release(&w.line);
    return is_done ? OK : ERR_REFUSED;
}

static enum err fail(struct backup_export *x, enum err err, const char *reason) {
    (void)snprintf(x->error, sizeof x->error, "%s", reason);
    return err;
}

static enum err open_log_and_write(struct backup_export *x, const char *path,
                                   const struct backup *b, struct engine *e) {
    const struct log_extent extent = {b->segment_bytes, b->first_segment, b->last_segment,
                                      b->last_segment_bytes};
    struct log_dir *dir = NULL;
    struct log *log = NULL;
    int error = log_dir_look(path, &dir);
    if (error == 0)
        error = log_open_extent(bounded_io(), dir, &extent, &log);
    if (error == 0)
        engine_attach(e, log);
    enum err err = error < 0 ? fail(x, ERR_IO, strerror(-error)) : write_queue(x, e);
    log_free(log);
    log_dir_free(dir);
    return err;
}

static enum err verify_and_write(struct backup_export *x, const char *path, int dir) {
    struct backup b;
    int error = backup_manifest_hold(dir, &b);
    if (error == -ENOENT || error == -EBADMSG)
        return fail(x, ERR_CORRUPT, "is not a finished backup: it has no valid " BACKUP_FILE);
    if (error < 0)
        return fail(x, ERR_IO, strerror(-error));
    x->backup_at = b.at;
    struct verifier *v = verifier_new(&b);
    enum err err = verifier_read_all(v, dir, &b) ? open_log_and_write(x, path, &b, v->engine)
                                                 : fail(x, ERR_CORRUPT, v->error);
    verifier_free(v);
    return err;
}

enum err backup_export(struct backup_export *x, const char *path) {
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return fail(x, ERR_IO, strerror(errno));
    enum err err = verify_and_write(x, path, dir);
    close(dir);
    return err;
}
