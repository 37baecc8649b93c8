#include "cli/policy/schedule_pauses.h"

#include "base/json_member.h"
#include "cli/remote.h"
#include "model/schedule/definition.h"

static bool declares_running(const struct json *entry) {
    return json_is(json_get(entry, "paused"), JSON_BOOL) && !member_is_true(entry, "paused");
}

int schedule_pauses_check(const struct cli *cli, const struct policy_entry *e,
                          const struct json *present) {
    const struct json *given = member_array(e->given, "schedules");
    const struct json *stored = member_array(present, "schedules");
    if (json_count(given) == 0 || json_count(stored) == 0)
        return -1;
    struct remote r;
    remote_init(&r, cli);
    remote_begin_queue(&r, e->queue);
    buf_add_str(&r.path, "/schedules");
    const int code = remote_call(&r, "GET", e->queue);
    const struct json *views = code < 0 ? member_array(r.reply, "schedules") : NULL;
    for (size_t i = 0; i < json_count(views); i++) {
        const struct json *view = json_at(views, i);
        const struct span name = member_text(view, "name");
        const struct json *entry = schedules_find(given, name);
        const bool resumes =
            declares_running(entry) && !declares_running(schedules_find(stored, name));
        if (entry != NULL && !resumes && !member_is_true(entry, "paused") &&
            member_is_true(view, "paused_by_command"))
            cli_note(cli,
                     "%s: the schedule %s stays paused; nixie schedules --resume ends the pause",
                     e->queue, (const char *)name.p);
    }
    remote_release(&r);
    return code;
}
