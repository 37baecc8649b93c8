/* `nixie cluster init URL [--data DIR]`: makes the topic that the nodes of a cluster share, and begins their log
 * with that of a data directory, or with none. */
#include "app/cluster_settings.h"
#include "app/recover.h"
#include "app/serve.h"
#include "backup/bounded_io.h"
#include "base/clock.h"
#include "base/help_text.h"
#include "engine/queues.h"
#include "engine/upkeep.h"
#include "log/format.h"
#include "log/log_copy.h"
#include "replica/files.h"
#include "replica/kafka_topic.h"
#include "replica/node.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#define UNREAD_MOST (128 * 1024 * 1024) /* sent and not read back */
#define PATIENCE_MS 60000               /* for anything to come back */

static void print_help(void) {
    help_printf(
        "usage: nixie cluster init kafka://HOST:PORT,HOST:PORT/TOPIC [--data DIR]\n"
        "                          [--segment-bytes BYTES] [--kafka-properties FILE]\n\n"
        "Creates a cluster's topic and uploads its initial log: that of a stopped server (--data), or an\n"
        "empty one. An existing topic must be empty, and its settings must not allow data loss. Then start\n"
        "the nodes: one with that data directory, the others with empty directories. If the upload is\n"
        "interrupted, no node serves: delete the topic and run the command again.\n\n"
        "exit status: 0 success; 1 failure; 2 usage error\n\n"
        "example:\n"
        "  nixie cluster init kafka://b1:9092,b2:9092/nixie --data /var/lib/nixie\n");
}

struct founding {
    struct kafka_place place;
    char *brokers, *topic, *properties;
    const char *data; /* NULL: an empty log */
    struct node node;
    struct log_dir *dir;
    struct log *log;
    uint64_t segment_bytes; /* of an empty log */
    uint64_t sent;
};

static int fail(const char *what, const char *why) {
    fprintf(stderr, "nixie cluster init: %s: %s\n", what, why);
    return 1;
}

/* -- the way to Kafka and back --------------------------------------------------------------- */

static void wake(void *ctx) {
    (void)ctx; /* it looks by itself */
}

static void on_piece(void *ctx, uint64_t position, struct span bytes, unsigned flags) {
    struct founding *f = ctx;
    node_send(&f->node, position, bytes, (uint8_t)flags);
    f->sent = piece_end(position, bytes.n, (uint8_t)flags, f->node.judge.segment_bytes);
}

/* Until no more than so much is under way. */
static bool read_back(struct founding *f, uint64_t unread_most) {
    struct node *n = &f->node;
    int64_t heard_ms = clock_awake_ms();
    while (!n->judge.is_begun || f->sent - n->judge.whole > unread_most) {
        struct node_news news = {0};
        enum node_event event = node_next(n, &news);
        if (event == NODE_WON || event == NODE_CONFIRMED) {
            heard_ms = clock_awake_ms();
        } else if (event != NODE_NOTHING) {
            (void)fail("the topic",
                       news.why != NULL ? news.why : "another node is writing to the topic");
            return false;
        } else if (clock_awake_ms() - heard_ms > PATIENCE_MS) {
            (void)fail("the topic", "the uploaded log cannot be read back");
            return false;
        } else {
            nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        }
    }
    return true;
}

/* -- the log --------------------------------------------------------------------------------- */

static bool send_segment(struct founding *f, const struct log_copier *copier,
                         const struct log_extent *x, uint64_t number) {
    struct log_copy *copy;
    uint64_t there;
    int e = log_copy_new(f->log, number, &copy, &there);
    size_t n = (size_t)(number == x->last_segment ? x->last_bytes : x->segment_bytes);
    uint8_t *p = e == 0 ? malloc(n) : NULL;
    if (p != NULL)
        e = log_copy_read(copy, 0, p, n);
    if (p != NULL && e == 0) {
        log_pieces(copier, number * x->segment_bytes, span_of(p, n), x->segment_bytes);
    }
    if (e == 0)
        log_copy_free(copy);
    free(p);
    if (e < 0)
        (void)fail(f->data, strerror(-e));
    return e == 0 && p != NULL;
}

static bool send_log(struct founding *f) {
    const struct log_copier copier = {.ctx = f, .piece = on_piece};
    struct log_extent x =
        f->log != NULL ? log_extent(f->log)
                       : (struct log_extent){.segment_bytes = f->segment_bytes, .first_segment = 1};
    uint8_t id[LOG_ID_BYTES];
    if (getrandom(id, sizeof id, 0) != sizeof id)
        return false;
    node_found(&f->node, id, x.segment_bytes, x.first_segment * x.segment_bytes,
               f->log != NULL ? log_end(f->log) : x.segment_bytes + SEGMENT_HEADER_BYTES);
    if (f->log == NULL) { /* what a new log begins with */
        uint8_t header[SEGMENT_HEADER_BYTES];
        segment_header_put(header, 1, x.segment_bytes);
        on_piece(f, x.segment_bytes, span_of(header, sizeof header), PIECE_WHOLE);
    }
    for (uint64_t i = x.first_segment; i <= x.last_segment; i++) {
        if (!send_segment(f, &copier, &x, i) || !read_back(f, UNREAD_MOST))
            return false;
    }
    return read_back(f, 0);
}

static bool open_log(struct founding *f, struct engine *engine) {
    struct log_config config = {.io = bounded_io(), .segment_bytes = LOG_SEGMENT_BYTES};
    int e = log_dir_open_existing(f->data, &f->dir);
    if (e < 0) {
        (void)fail(f->data, strerror(-e));
        return false;
    }
    config.io_ctx = f->dir;
    struct log_findings findings;
    struct log_trouble trouble;
    if (files_is_node(config.io, config.io_ctx)) {
        (void)fail(f->data, "it belongs to a cluster already: run `nixie cluster leave` first");
        return false;
    }
    if (files_count_segments(&config) == 0) {
        (void)fail(f->data, "the directory holds no log; omit --data to create an empty cluster");
        return false;
    }
    if (recover(engine, &config, &f->log, &findings, &trouble) != OK) {
        (void)fail(f->data, trouble.text);
        return false;
    }
    return true;
}

/* -- the whole ------------------------------------------------------------------------------- */

static bool prepare_topic(const struct kafka_place *place) {
    char trouble[KAFKA_TROUBLE];
    enum kafka_topic found = kafka_topic_check(place, trouble);
    if (found == KAFKA_TOPIC_MISSING && kafka_topic_make(place, trouble))
        return true;
    if (found != KAFKA_TOPIC_GOOD)
        (void)fail(place->topic, trouble);
    return found == KAFKA_TOPIC_GOOD;
}

/* Reads to the end of the topic: nothing may be there. */
static bool is_empty(struct founding *f) {
    int64_t begun_ms = clock_awake_ms();
    struct carrier c = f->node.carrier;
    struct carried record;
    c.calls->read_from(c.self, -1);
    while (clock_awake_ms() - begun_ms < PATIENCE_MS) {
        enum carrier_got got = c.calls->next(c.self, &record);
        if (got == CARRIER_END)
            return true;
        if (got == CARRIER_FAILED || got == CARRIER_RECORD) {
            (void)fail(
                f->topic,
                got == CARRIER_FAILED
                    ? c.calls->trouble(c.self)
                    : "the topic is not empty: use another name, or delete the topic if an earlier init was interrupted");
            return false;
        }
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    (void)fail(f->topic, "the topic can't be read");
    return false;
}

static bool save_checkpoint(struct founding *f) {
    const struct log_config config = {.io = &log_io_posix, .io_ctx = f->dir};
    struct buf text;
    uint64_t position;
    buf_init(&text, SIZE_MAX);
    if (!node_save(&f->node, &text, &position))
        node_save_for_rescan(&f->node.judge, log_end(f->log), &text);
    int e = files_save(&config, buf_span(&text));
    buf_release(&text);
    if (e < 0)
        (void)fail("the topic is complete, but the file replica cannot be written", strerror(-e));
    return e == 0;
}

static bool found_cluster(struct founding *f, uint64_t seed) {
    char trouble[KAFKA_TROUBLE];
    struct node *n = &f->node;
    if (!prepare_topic(&f->place))
        return false;
    n->carrier = kafka_new(&f->place, wake, NULL, trouble);
    if (n->carrier.calls == NULL) {
        (void)fail(f->topic, trouble);
        return false;
    }
    node_introduce(n, "", seed); /* without a name nobody takes it for a node */
    bool ok = is_empty(f);
    if (ok) {
        node_start(n, seed);
        ok = send_log(f);
    }
    ok = ok && (f->log == NULL || save_checkpoint(f));
    n->carrier.calls->free(n->carrier.self);
    node_release(n);
    return ok;
}

static bool read_arguments(struct founding *f, int argc, char **argv) {
    struct trouble t = {0};
    int64_t segment_bytes = LOG_SEGMENT_BYTES;
    bool ok = argc > 1 && cluster_url(argv[1], &f->brokers, &f->topic, &t);
    for (int i = 2; ok && i < argc; i += 2) {
        if (i + 1 < argc && strcmp(argv[i], "--data") == 0)
            f->data = argv[i + 1];
        else if (i + 1 < argc && strcmp(argv[i], "--kafka-properties") == 0)
            ok = cluster_properties(argv[i + 1], &f->properties, &t);
        else if (i + 1 < argc && strcmp(argv[i], "--segment-bytes") == 0)
            ok =
                value_number(argv[i + 1], true, LOG_SEGMENT_BYTES_MIN, 1 << 30, &segment_bytes, &t);
        else
            ok = trouble_say(&t, "%s: invalid argument", argv[i]);
    }
    if (ok && segment_bytes % LOG_RECORD_ALIGN != 0)
        ok = trouble_say(&t, "--segment-bytes must be a multiple of %d, such as 64M",
                         LOG_RECORD_ALIGN);
    if (!ok)
        fprintf(stderr, "nixie cluster init: %s (see nixie cluster init --help)\n",
                argc > 1 ? t.text : "the Kafka URL is missing");
    f->segment_bytes = (uint64_t)segment_bytes;
    f->place =
        (struct kafka_place){.brokers = f->brokers, .topic = f->topic, .properties = f->properties};
    return ok;
}

int cluster_init_main(int argc, char **argv) {
    if (argc > 1 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)) {
        print_help();
        return 0;
    }
    struct founding f = {0};
    if (!read_arguments(&f, argc, argv))
        return 2;
    uint64_t seed = (uint64_t)clock_now_ms();
    (void)!getrandom(&seed, sizeof seed, 0);
    struct engine *engine = engine_new(seed);
    bool ok = (f.data == NULL || open_log(&f, engine)) && found_cluster(&f, seed);
    if (ok)
        printf("topic %s: a log with %" PRIu64 " messages; now start the nodes\n", f.topic,
               engine_stats(engine).messages);
    engine_free(engine);
    log_free(f.log);
    log_dir_free(f.dir);
    free(f.brokers);
    free(f.topic);
    free(f.properties);
    return ok ? 0 : 1;
}
