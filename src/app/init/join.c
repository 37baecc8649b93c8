#include "app/init/join.h"

#include "app/cluster_settings.h"
#include "app/init/files.h"
#include "app/init/lines.h"
#include "replica/files.h"

#define SEE_MANUAL " (see docs/operations/high-availability.md)"

enum stored_log { STORED_NOTHING, STORED_BY_SINGLE_SERVER, STORED_BY_NODE };

static bool check_option(struct cluster_settings *c, const char *name, const char *text) {
    struct trouble t;
    return text == NULL || cluster_set_by_name(c, name, text, &t) ||
           init_fail("--%s: %s", name, t.text);
}

bool join_check_options(const char *cluster, const char *node, const char *kafka_properties) {
    struct cluster_settings c = {0};
    struct trouble t;
    const bool ok = check_option(&c, "cluster", cluster) && check_option(&c, "node", node) &&
                    check_option(&c, "kafka-properties", kafka_properties) &&
                    (cluster_check(&c, true, &t) || init_fail("%s", t.text));
    cluster_settings_release(&c);
    return ok;
}

static enum stored_log find_stored_log(const char *path) {
    struct log_dir *dir;
    if (log_dir_look(path, &dir) != 0)
        return STORED_NOTHING;
    const struct log_config config = {.io = &log_io_posix, .io_ctx = dir};
    enum stored_log found = STORED_NOTHING;
    if (files_is_node(config.io, dir))
        found = STORED_BY_NODE;
    else if (files_count_segments(&config) > 0)
        found = STORED_BY_SINGLE_SERVER;
    log_dir_free(dir);
    return found;
}

bool join_check_installation(const struct setup *s, const struct buf *kept_config) {
    const enum stored_log log = find_stored_log(s->data);
    if (log == STORED_BY_SINGLE_SERVER)
        return init_fail("%s holds the log of a single server: stop that server, and either create "
                         "the cluster from it with `nixie cluster init --data`, or move its data "
                         "away to join an existing cluster" SEE_MANUAL,
                         s->data);
    /* A single server refuses a node's directory, so the missing lines can be added later. */
    return kept_config == NULL || log == STORED_BY_NODE ||
           lines_find(buf_span(kept_config), "cluster", NULL) ||
           init_fail("%s exists, and would start a single server: move it away, and run this "
                     "command again",
                     s->config);
}
