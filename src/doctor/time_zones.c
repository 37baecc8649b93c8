/* The doctor's check of the time zones of schedules. */
#include "base/json_member.h"
#include "doctor/check.h"

void doctor_check_time_zones(const struct doctor_queue *q, bool (*is_unknown)(const char *zone),
                             doctor_found *found, void *ctx) {
    struct check c;
    check_init(&c, q, found, ctx);
    struct json *extensions = json_parse_stored(q->texts->extensions);
    const struct json *schedules = member_array(extensions, "schedules");
    for (size_t i = 0; i < json_count(schedules); i++) {
        const struct span zone = member_text(json_at(schedules, i), "time_zone");
        if (zone.n == 0 || !is_unknown((const char *)zone.p))
            continue;
        put_text(&c.fact, "its schedule ", member_text(json_at(schedules, i), "name"), " names ");
        put_text(&c.fact, "", zone, ", which is not in this machine's time zone data");
        buf_add_str(&c.fix, "use a name such as America/New_York, in its exact letter case");
        tell(&c, "D181", SEVERITY_WARN);
    }
    json_free(extensions);
    check_release(&c);
}
