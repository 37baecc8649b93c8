#include "app/preflight.h"

#include "app/staging.h"
#include "app/switchover.h"
#include "base/mem.h"
#include "base/system_memory.h"
#include "log/format.h"
#include "log/log.h"
#include "net/conn.h"
#include "net/tls.h"
#include "replica/files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* -- listeners ------------------------------------------------------------------------------- */

static bool is_wildcard(const char *host) {
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0 || strcmp(host, "*") == 0;
}

static bool covers(const char *host, const char *other) {
    if (strcmp(host, "0.0.0.0") == 0)
        return strchr(other, ':') == NULL;
    return is_wildcard(host) || strcmp(host, other) == 0 ||
           (strcmp(host, "localhost") == 0 && strcmp(other, "127.0.0.1") == 0);
}

static bool collide(const struct door *a, const struct door *b) {
    return strcmp(a->port, b->port) == 0 && strcmp(a->port, "0") != 0 &&
           (covers(a->host, b->host) || covers(b->host, a->host));
}

/* A port that is in use is not an error: the running server may be using it. */
static bool check_listeners(const struct cluster_settings *cluster, const struct fronts *fronts,
                            struct trouble *t) {
    struct door all[FRONTS_MAX * FRONT_DOORS + 1];
    unsigned n = 0;
    if (cluster->status_host != NULL)
        all[n++] = (struct door){
            .name = "status-http", .host = cluster->status_host, .port = cluster->status_port};
    for (unsigned i = 0; i < fronts->count; i++) {
        if (fronts->all[i].front->doors != NULL)
            n += fronts->all[i].front->doors(fronts->all[i].settings, all + n);
    }
    for (const struct door *d = all; d < all + n; d++) {
        char error[256];
        if (d->instead != NULL) /* the server starts without it */
            continue;
        if (!listener_can_bind(d->host, error, sizeof error))
            return setting_error(t, d->name, "--%s: %s", d->name, error);
        for (const struct door *earlier = all; earlier < d; earlier++) {
            if (collide(earlier, d))
                return setting_error(t, d->name, "--%s and --%s both use port %s", earlier->name,
                                     d->name, d->port);
        }
    }
    return true;
}

/* -- the data directory ---------------------------------------------------------------------- */

struct directory {
    struct log_dir *handle;
    int error;              /* errno */
    uint64_t segment_bytes; /* 0: it has no log */
    bool is_node;
};

static void read_segment_size(void *arg, const char *name, int64_t size) {
    struct directory *d = arg;
    if (d->segment_bytes > 0 || size < LOG_SEGMENT_BYTES_MIN || strncmp(name, "segment-", 8) != 0)
        return;
    int file = log_io_posix.open(d->handle, name, false, 0);
    if (file < 0) /* compaction may have just removed it */
        return;
    uint8_t header[SEGMENT_HEADER_BYTES];
    uint64_t number, bytes;
    if (log_io_posix.read(d->handle, file, 0, header, sizeof header) >= 0 &&
        segment_header_get(header, &number, &bytes) == OK)
        d->segment_bytes = bytes;
    (void)log_io_posix.close(d->handle, file);
}

static bool has_parent(const char *path) {
    char *copy = mem_strdup(path);
    bool exists = access(dirname(copy), F_OK) == 0;
    free(copy);
    return exists;
}

static struct directory inspect(const char *path) {
    struct directory d = {0};
    int error = -log_dir_look(path, &d.handle);
    if (error != 0) /* a missing one is created, perhaps by a service manager with more rights */
        return (struct directory){.error = error == ENOENT && has_parent(path) ? 0 : error};
    d.error = access(path, W_OK) == 0 ? 0 : errno;
    d.is_node = files_is_node(&log_io_posix, d.handle);
    (void)log_io_posix.list(d.handle, read_segment_size, &d);
    log_dir_free(d.handle);
    d.handle = NULL;
    return d;
}

static bool check_disk_limit(const struct config *c, int64_t segment_bytes, struct trouble *t) {
    int64_t min = log_bytes_max_min(segment_bytes);
    return c->data_bytes_max == 0 || c->data_bytes_max >= min ||
           setting_error(t, "data-max-bytes",
                         "--data-max-bytes leaves no space for messages: set at least %" PRId64
                         "M, or create the log with a smaller --segment-bytes",
                         ((min - 1) >> 20) + 1);
}

bool preflight_new_log(const struct config *c, struct trouble *t) {
    return c->cluster.brokers != NULL || inspect(c->data).segment_bytes > 0 ||
           check_disk_limit(c, c->segment_bytes, t);
}

bool preflight_payload(const struct config *c, size_t frame_bytes_max, struct trouble *t) {
    return c->limits.payload_bytes_max + LIMIT_AROUND_PAYLOAD <= frame_bytes_max ||
           setting_error(
               t, "payload-max",
               "data directory %s: its segments are too small for --payload-max %zu: their size is fixed when the log is created, and allows payloads of up to %zu bytes",
               c->data, c->limits.payload_bytes_max, frame_bytes_max - LIMIT_AROUND_PAYLOAD);
}

/* The file beside the data directory, and so outside its volume, that says when a server last used it. */
static bool used_marker_path(const char *data, char ret[static PATH_MAX]) {
    char absolute[PATH_MAX];
    return realpath(data, absolute) != NULL &&
           snprintf(ret, PATH_MAX, "%s" DATA_USED_SUFFIX, absolute) < PATH_MAX;
}

/* A marker from before the last use was hidden under the volume, which is now missing. */
static bool permits_first_start(int dir, const char *data) {
    struct stat marker, used;
    char path[PATH_MAX];
    if (fstatat(dir, DATA_INITIALIZED_FILE, &marker, 0) != 0)
        return false;
    if (!used_marker_path(data, path) || stat(path, &used) != 0)
        return true;
    return marker.st_mtim.tv_sec != used.st_mtim.tv_sec
               ? marker.st_mtim.tv_sec > used.st_mtim.tv_sec
               : marker.st_mtim.tv_nsec > used.st_mtim.tv_nsec;
}

void preflight_mark_data_used(const struct config *c) {
    const int dir = c->requires_data ? open(c->data, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (dir < 0)
        return;
    char path[PATH_MAX];
    if (directory_has_data(dir) > 0 && unlinkat(dir, DATA_INITIALIZED_FILE, 0) == 0 &&
        used_marker_path(c->data, path)) {
        const int used = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC,
                              0600); /* the parent may be read-only */
        if (used >= 0) {
            (void)futimens(used, NULL);
            close(used);
        }
    }
    close(dir);
}

/* A lock file proves nothing: offline commands leave one in an empty directory. */
bool preflight_required_data(const struct config *c, struct trouble *t) {
    if (!c->requires_data)
        return true;
    const int dir = open(c->data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0 && errno != ENOENT)
        return trouble_say(t, "data directory %s: %s", c->data, strerror(errno));
    if (dir >= 0) {
        const bool is_ready = directory_has_data(dir) != 0 || permits_first_start(dir, c->data);
        close(dir);
        if (is_ready)
            return true;
    }
    const char *reason = staging_explain(c->data);
    if (reason != NULL)
        return trouble_say(t, "data directory %s: %s", c->data, reason);
    return trouble_say(t,
                       "data directory %s %s, and require-data is set: mount its volume, or %s "
                       "create the empty file `" DATA_INITIALIZED_FILE "` in it",
                       c->data, dir < 0 ? "is missing" : "holds no data",
                       c->cluster.brokers != NULL
                           ? "to let this node copy the cluster's log,"
                           : "restore a backup with `nixie restore`; to start without any data,");
}

static bool check_directory(const struct config *c, struct trouble *t) {
    if (!preflight_required_data(c, t))
        return false;
    const struct directory d = inspect(c->data);
    if (d.error != 0)
        return setting_error(t, "data", "data directory %s: %s", c->data, strerror(d.error));
    if (d.is_node && c->cluster.brokers == NULL)
        return trouble_say(
            t, "data directory %s: it belongs to a cluster node: set --cluster and --node",
            c->data);
    if (d.segment_bytes == 0 && c->cluster.brokers != NULL) /* the topic determines the size */
        return true;
    int64_t segment_bytes = d.segment_bytes > 0 ? (int64_t)d.segment_bytes : c->segment_bytes;
    size_t frame_bytes_max = (size_t)segment_bytes - SEGMENT_HEADER_BYTES - 2 * FRAME_HEADER_BYTES;
    return preflight_payload(c, frame_bytes_max, t) && check_disk_limit(c, segment_bytes, t);
}

/* -- all settings ---------------------------------------------------------------------------- */

/* An IPv6 address has several colons; a single one separates a port. */
static bool check_node_host(const char *host, struct trouble *t) {
    const char *colon = strchr(host, ':');
    bool has_port = (colon != NULL && colon == strrchr(host, ':')) || strstr(host, "]:") != NULL;
    return (!has_port && !is_wildcard(host) && strpbrk(host, " /") == NULL) ||
           setting_error(
               t, "node-host",
               "--node-host must be a host name or address that other nodes can reach, without a port");
}

bool preflight_check(const struct config *c, const struct fronts *fronts, struct trouble *t) {
    return check_listeners(&c->cluster, fronts, t) && check_directory(c, t) &&
           (c->cluster.host == NULL || check_node_host(c->cluster.host, t));
}

bool preflight_certificate(const struct config *c, const struct tls_context *tls,
                           struct trouble *t) {
    const struct tls_validity v = tls_context_validity(tls);
    int64_t now = clock_now_ms();
    if (tls == NULL || (v.not_before <= now && now < v.not_after))
        return true;
    char time[TIME_TEXT_SIZE];
    bool is_early = now < v.not_before;
    time_format(is_early ? v.not_before : v.not_after, time);
    return setting_error(t, "tls-cert", "TLS: certificate %s %s %s UTC", c->tls_cert,
                         is_early ? "is not valid before" : "expired at", time);
}

/* Clients read the same variables, so a shell in which somebody has used one may have them. */
static void warn_of_overridden_token(const struct settings *s) {
    const struct given *in_file = NULL, *used = NULL;
    for (const struct given *g = s->given; g < s->given + s->given_count; g++) {
        if (strcmp(g->row->setting->name, "token") != 0 &&
            strcmp(g->row->setting->name, "token-file") != 0)
            continue;
        in_file = g->source == SOURCE_FILE ? g : in_file;
        used = g->holds ? g : used;
    }
    if (in_file != NULL && used != NULL && used->source == SOURCE_ENVIRONMENT &&
        strcmp(in_file->text, used->text) != 0)
        log_warn(
            "the administrator's token comes from %s in the environment, not from %s:%u: unset that variable if it is meant for a client",
            strcmp(used->row->setting->name, "token") == 0 ? "NIXIE_TOKEN" : "NIXIE_TOKEN_FILE",
            s->file, in_file->line);
}

void preflight_warn(const struct config *c) {
    warn_of_overridden_token(c->settings);
    for (size_t i = 0; i < c->settings->given_count; i++) {
        const struct given *g = &c->settings->given[i];
        if (g->is_ambiguous)
            log_warn(
                "%s:%u: %s has a comment that could be a part of its value%s: put the value in quotes",
                c->settings->file, g->line, g->row->setting->name,
                g->row->setting->traits & SETTING_GRANT ? ", and grants nothing" : "");
    }
    if (!c->outbound)
        log_warn("outbound is off: no alerts or webhooks are sent, and sources do not run");
    uint64_t available = system_memory_limit();
    if ((uint64_t)c->memory_bytes_max >= available)
        log_warn("memory-max is not below the %" PRIu64
                 "M that the system allows: the server may run out of memory first",
                 available >> 20);
    if (c->identities.user_count > 0 && c->token == NULL && !c->is_check)
        log_warn(
            "AMQP users are configured but no token is: the HTTP API, and SQS without sqs-key, give full access without authentication");
}
