#include "api/route.h"

#include "api/admin/backup.h"
#include "api/admin/repair.h"
#include "api/front.h"
#include "api/messages/presence.h"
#include "api/queues/queue_push.h"
#include "api/sources/sources.h"
#include "api/topology/topics.h"

#include <string.h>

static const struct route routes[] = {
    {METHOD_POST, "/queues/{queue}/messages", handle_enqueue, ACCESS_WORK, ACTION_PRODUCE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/claim", handle_claim, ACCESS_WORK, ACTION_CONSUME, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/succeed", handle_succeed, ACCESS_WORK,
     ACTION_CONSUME, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/settle", handle_settle, ACCESS_WORK, ACTION_CONSUME, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/errors", handle_error_report, ACCESS_WORK, ACTION_REPORT,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/fail", handle_fail, ACCESS_WORK, ACTION_CONSUME,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/extend", handle_extend, ACCESS_WORK,
     ACTION_CONSUME, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/release", handle_release, ACCESS_WORK,
     ACTION_CONSUME, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/replay", handle_replay, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_GET, "/queues/{queue}/messages/{id}", handle_message, ACCESS_WORK, ACTION_READ,
     ON_QUEUE},
    {METHOD_DELETE, "/queues/{queue}/messages/{id}", handle_cancel, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/hurry", handle_hurry, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_GET, "/queues/{queue}/uids/{key}", handle_uid, ACCESS_WORK, ACTION_TRACK, ON_QUEUE},
    {METHOD_DELETE, "/queues/{queue}/uids/{key}", handle_uid_cancel, ACCESS_WORK, ACTION_CANCEL,
     ON_QUEUE},
    {METHOD_GET, "/messages/{id}", handle_any_message, ACCESS_WORK, ACTION_READ, ON_RESOLVED},
    {METHOD_GET, "/queues/{queue}/messages/{id}/payload", handle_payload, ACCESS_WORK, ACTION_READ,
     ON_QUEUE},
    {METHOD_GET, "/queues/{queue}/messages/{id}/attempts", handle_attempts, ACCESS_WORK,
     ACTION_READ, ON_QUEUE},
    {METHOD_GET, "/queues/{queue}/messages", handle_list, ACCESS_WORK, ACTION_READ, ON_QUEUE},
    {METHOD_GET, "/queues/{queue}", handle_queue, ACCESS_WORK, ACTION_INSPECT, ON_QUEUE},
    {METHOD_PUT, "/queues/{queue}", handle_queue_put, ACCESS_WORK, ACTION_CONFIGURE, ON_QUEUE},
    {METHOD_PATCH, "/queues/{queue}", handle_queue_patch, ACCESS_WORK, ACTION_CONFIGURE, ON_QUEUE},
    {METHOD_DELETE, "/queues/{queue}", handle_queue_delete, ACCESS_WORK, ACTION_CONFIGURE,
     ON_QUEUE},
    {METHOD_GET, "/queues", handle_queues, ACCESS_WORK, ACTION_INSPECT, ON_RESOLVED},
    {METHOD_GET, "/queues/{queue}/effective", handle_queue_effective, ACCESS_WORK, ACTION_INSPECT,
     ON_QUEUE},
    {METHOD_GET, "/queues/{queue}/classify", handle_classify, ACCESS_WORK, ACTION_INSPECT,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/pause", handle_queue_pause, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/resume", handle_queue_resume, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_GET, "/queues/{queue}/parked", handle_parked, ACCESS_WORK, ACTION_READ, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/park", handle_key_park, ACCESS_WORK, ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/unpark", handle_key_unpark, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_GET, "/queues/{queue}/ambiguous", handle_queue_ambiguous, ACCESS_WORK, ACTION_INSPECT,
     ON_QUEUE},
    {METHOD_GET, "/schedules", handle_schedules, ACCESS_WORK, ACTION_INSPECT, ON_RESOLVED},
    {METHOD_GET, "/queues/{queue}/schedules", handle_queue_schedules, ACCESS_WORK, ACTION_INSPECT,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/schedules/{key}/pause", handle_schedule_pause, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/schedules/{key}/resume", handle_schedule_resume, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/schedules/{key}/run", handle_schedule_run, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/alerts/snooze", handle_alerts_snooze, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/unseen-failures/dismiss", handle_unseen_dismiss, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/unseen-failures/restore", handle_unseen_restore, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/alerts/test", handle_alerts_test, ACCESS_WORK, ACTION_CONFIGURE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/push/test", handle_push_test, ACCESS_WORK, ACTION_CONFIGURE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/seek", handle_seek, ACCESS_WORK, ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/recall", handle_recall, ACCESS_WORK, ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/adopt", handle_adopt, ACCESS_WORK, ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/undiscard", handle_queue_undiscard, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/purge", handle_purge, ACCESS_WORK, ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/hurry", handle_hurry_many, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/cancel", handle_cancels, ACCESS_WORK, ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/edit", handle_edit, ACCESS_WORK, ACTION_OPERATE,
     ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/discard", handle_discard, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/queues/{queue}/messages/{id}/undiscard", handle_undiscard, ACCESS_WORK,
     ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/topics/{key}/messages", handle_publish, ACCESS_WORK, ACTION_PRODUCE,
     ON_RESOLVED},
    {METHOD_GET, "/topics", handle_topics, ACCESS_WORK, ACTION_INSPECT, ON_RESOLVED},
    {METHOD_GET, "/topics/{key}", handle_topic, ACCESS_WORK, ACTION_INSPECT, ON_RESOLVED},
    {METHOD_PUT, "/topics/{key}", handle_topic_put, ACCESS_WORK, ACTION_DECLARE, ON_RESOLVED},
    {METHOD_DELETE, "/topics/{key}", handle_topic_delete, ACCESS_WORK, ACTION_CONFIGURE,
     ON_RESOLVED},
    {METHOD_GET, "/topics/{key}/subscriptions", handle_subscriptions, ACCESS_WORK, ACTION_INSPECT,
     ON_RESOLVED},
    {METHOD_PUT, "/topics/{key}/subscriptions/{queue}", handle_subscription_put, ACCESS_WORK,
     ACTION_CONSUME, ON_QUEUE},
    {METHOD_DELETE, "/topics/{key}/subscriptions/{queue}", handle_subscription_delete, ACCESS_WORK,
     ACTION_CONSUME, ON_QUEUE},
    {METHOD_GET, "/dead", handle_dead, ACCESS_WORK, ACTION_READ, ON_RESOLVED},
    {METHOD_POST, "/dead", handle_dead_import, ACCESS_WORK, ACTION_OPERATE, ON_RESOLVED},
    {METHOD_GET, "/queues/{queue}/export", handle_export, ACCESS_WORK, ACTION_READ, ON_QUEUE},
    {METHOD_GET, "/scans/{id}", handle_scan, ACCESS_WORK, ACTION_READ, ON_RESOLVED},
    {METHOD_GET, "/groups", handle_groups, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/groups/{key}", handle_group, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/groups/{key}/differences", handle_group_differences, ACCESS_WORK, ACTION_READ,
     ON_RESOLVED},
    {METHOD_PATCH, "/groups/{key}", handle_group_change, ACCESS_WORK, ACTION_OPERATE, ON_RESOLVED},
    {METHOD_POST, "/queues/{queue}/regroup", handle_regroup, ACCESS_WORK, ACTION_OPERATE, ON_QUEUE},
    {METHOD_POST, "/redrives", handle_redrive, ACCESS_WORK, ACTION_OPERATE, ON_RESOLVED},
    {METHOD_GET, "/redrives", handle_redrives, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/redrives/{job}", handle_redrive_read, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_PATCH, "/redrives/{job}", handle_redrive_change, ACCESS_WORK, ACTION_OPERATE,
     ON_RESOLVED},
    {METHOD_POST, "/discards", handle_discards_post, ACCESS_WORK, ACTION_OPERATE, ON_RESOLVED},
    {METHOD_GET, "/discards", handle_discards, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/discards/{job}", handle_discards_read, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_PATCH, "/discards/{job}", handle_discards_change, ACCESS_WORK, ACTION_OPERATE,
     ON_RESOLVED},
    {METHOD_POST, "/discards/{job}/undo", handle_discards_undo, ACCESS_WORK, ACTION_OPERATE,
     ON_RESOLVED},
    {METHOD_GET, "/vhosts", handle_vhosts, ACCESS_WORK, ACTION_MONITOR, ON_SERVER},
    {METHOD_GET, "/vhosts/{key}", handle_vhost, ACCESS_WORK, ACTION_MONITOR, ON_SERVER},
    {METHOD_PUT, "/vhosts/{key}", handle_vhost_put, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_DELETE, "/vhosts/{key}", handle_vhost_delete, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_GET, "/policies", handle_policies, ACCESS_WORK, ACTION_MONITOR, ON_SERVER},
    {METHOD_GET, "/policies/{key}", handle_policy, ACCESS_WORK, ACTION_MONITOR, ON_SERVER},
    {METHOD_PUT, "/policies/{key}", handle_policy_put, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_DELETE, "/policies/{key}", handle_policy_delete, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_GET, "/definitions", handle_definitions, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_POST, "/definitions", handle_definitions_post, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_PUT, "/presence", handle_presence, ACCESS_WORK, ACTION_CONSUME, ON_RESOLVED},
    {METHOD_DELETE, "/queues/{queue}/polls", handle_polls_end, ACCESS_WORK, ACTION_CONSUME,
     ON_QUEUE},
    {METHOD_GET, "/workers", handle_workers, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/audit", handle_audit, ACCESS_WORK, ACTION_READ, ON_RESOLVED},
    {METHOD_GET, "/doctor", handle_doctor, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_POST, "/alerts/test", handle_receivers_test, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_GET, "/clock", handle_clock, ACCESS_WORK, ACTION_MONITOR, ON_SERVER},
    {METHOD_POST, "/clock/release", handle_clock_release, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_POST, "/clock/reset", handle_clock_reset, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_GET, "/cluster", handle_cluster, ACCESS_TOKEN, ACTION_MONITOR, ON_SERVER},
    {METHOD_POST, "/cluster/lead", handle_cluster_lead, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_POST, "/cluster/remove", handle_cluster_remove, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_GET, "/config", handle_config, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_GET, "/stats", handle_stats, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/events", handle_events, ACCESS_WORK, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/backup", handle_backup, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_POST, "/backup", handle_backup_record, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_GET, "/backup/segments/{key}", handle_backup_segment, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_PUT, "/backup/pins/{key}", handle_backup_pin, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_DELETE, "/backup/pins/{key}", handle_backup_unpin, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_DELETE, "/backup/followers/{key}", handle_backup_retire, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_GET, "/repair", handle_repair_list, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_POST, "/repair", handle_repair, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_GET, "/sources", handle_sources, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_GET, "/sources/{queue}", handle_source, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_PUT, "/sources/{queue}", handle_source_put, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_DELETE, "/sources/{queue}", handle_source_delete, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_POST, "/sources/{queue}/pause", handle_source_pause, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_POST, "/sources/{queue}/resume", handle_source_resume, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_POST, "/sources/{queue}/skip", handle_source_skip, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_POST, "/sources/{queue}/return", handle_source_return, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_POST, "/sources/{queue}/withdraw", handle_source_withdraw, ACCESS_WORK,
     ACTION_ADMINISTER, ON_SERVER},
    {METHOD_POST, "/sources/{queue}/remap", handle_source_remap, ACCESS_WORK, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_POST, "/tokens", handle_token_create, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_GET, "/tokens", handle_tokens, ACCESS_WORK, ACTION_ADMINISTER, ON_SERVER},
    {METHOD_DELETE, "/tokens/{key}", handle_token_revoke, ACCESS_TOKEN, ACTION_ADMINISTER,
     ON_SERVER},
    {METHOD_GET, "/server", handle_server, ACCESS_WORK, ACTION_MONITOR, ON_SERVER},
    {METHOD_GET, "/session", handle_session, ACCESS_TOKEN, ACTION_INSPECT, ON_RESOLVED},
    {METHOD_POST, "/session", handle_session_begin, ACCESS_OPEN, ACTION_NONE, ON_SERVER},
    {METHOD_DELETE, "/session", handle_session_end, ACCESS_OPEN, ACTION_NONE, ON_SERVER},
    {METHOD_GET, "/metrics", handle_metrics, ACCESS_TOKEN, ACTION_MONITOR, ON_RESOLVED},
    {METHOD_GET, "/healthz", handle_healthz, ACCESS_OPEN, ACTION_NONE, ON_SERVER},
    {METHOD_GET, "/readyz", handle_readyz, ACCESS_OPEN, ACTION_NONE, ON_SERVER},
    {METHOD_GET, "/openapi.json", handle_openapi, ACCESS_TOKEN, ACTION_INSPECT, ON_RESOLVED},
    {METHOD_GET, "/", handle_root, ACCESS_TOKEN, ACTION_INSPECT, ON_RESOLVED},
};

enum { ROUTES = sizeof routes / sizeof routes[0] };

/* Notes what stands in the path where the pattern has a name in braces, which begins so. */
static void take(char name, struct span segment, struct match *m) {
    switch (name) {
    case 'q': /* {queue} */
        m->queue = segment;
        break;
    case 'k': /* {key} */
        m->key = segment;
        break;
    default: /* {id}, {job} */
        m->id = segment;
        m->has_id = true;
        m->is_job = name == 'j';
    }
}

static bool is_match(struct span path, const char *pattern, struct match *m) {
    struct match found = {.allowed = m->allowed};
    const uint8_t *p = path.p, *end = p + path.n;
    for (; *pattern != '\0'; pattern++) {
        if (*pattern != '{') {
            if (p == end || *p++ != (uint8_t)*pattern)
                return false;
            continue;
        }
        const uint8_t *begin = p;
        while (p < end && *p != '/')
            p++;
        if (p == begin)
            return false;
        take(pattern[1], span_of(begin, (size_t)(p - begin)), &found);
        pattern = strchr(pattern, '}');
    }
    if (p != end)
        return false;
    *m = found;
    return true;
}

struct match route_find(enum method method, struct span path) {
    struct match m = {0};
    for (size_t i = 0; i < ROUTES; i++) {
        const struct route *r = &routes[i];
        if (!is_match(path, r->path, &m))
            continue;
        m.allowed |= 1U << r->method;
        if (r->method == METHOD_GET)
            m.allowed |= 1U << METHOD_HEAD;
        if (r->method == method || (r->method == METHOD_GET && method == METHOD_HEAD)) {
            m.route = r;
            return m;
        }
    }
    return m;
}

bool route_reports_failures(const struct request *r) {
    const struct route *route = route_find(r->method, r->path).route;
    return route != NULL && (route->handle == handle_settle || route->handle == handle_fail);
}
