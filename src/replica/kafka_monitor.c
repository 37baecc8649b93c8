#include "replica/kafka_monitor.h"

#include "base/crash.h"
#include "base/mem.h"
#include "replica/kafka_topic.h"

#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define INTERVAL_SECONDS 5
#define RETRY_SECONDS 1
#define MISSING_MIN 5 /* a single broker's metadata can be out of date */

struct kafka_monitor {
    struct kafka_admin *admin;
    struct kafka_health *health;
    pthread_t thread;
    sem_t stop;
    atomic_uint missing; /* consecutive inspections that found no topic */
};

static void update(struct kafka_monitor *m, enum kafka_error_kind kind, const char *text) {
    if (text[0] != '\0')
        kafka_health_report(m->health, kind, "%s", text);
    else
        kafka_health_resolve(m->health, kind);
}

/* Returns the seconds until the next inspection. */
static int inspect(struct kafka_monitor *m) {
    struct kafka_inspection found = kafka_topic_inspect(m->admin);
    m->missing = found.state == KAFKA_TOPIC_MISSING ? m->missing + 1 : 0;
    if (found.state == KAFKA_TOPIC_MISSING)
        return RETRY_SECONDS;
    if (found.state == KAFKA_TOPIC_UNREACHABLE) {
        update(m, found.error_kind, found.error);
        return INTERVAL_SECONDS;
    }
    update(m, KAFKA_ERROR_TOPIC, found.error);
    update(m, KAFKA_ERROR_REPLICATION, found.warning);
    return INTERVAL_SECONDS;
}

static void *run(void *arg) {
    crash_register_thread("topic-monitor");
    struct kafka_monitor *m = arg;
    struct timespec due;
    do {
        int seconds = inspect(m);
        clock_gettime(CLOCK_MONOTONIC, &due);
        due.tv_sec += seconds;
    } while (sem_clockwait(&m->stop, CLOCK_MONOTONIC, &due) != 0);
    return NULL;
}

static void destroy(struct kafka_monitor *m) {
    kafka_admin_free(m->admin);
    sem_destroy(&m->stop);
    free(m);
}

struct kafka_monitor *kafka_monitor_new(const struct kafka_place *place,
                                        struct kafka_health *health,
                                        char error[static KAFKA_TROUBLE]) {
    struct kafka_admin *admin = kafka_admin_new(place, error);
    if (admin == NULL)
        return NULL;
    struct kafka_monitor *m = mem_alloc(sizeof *m);
    m->admin = admin;
    m->health = health;
    sem_init(&m->stop, 0, 0);
    sigset_t all, previous; /* signals belong to the loop thread */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    int e = pthread_create(&m->thread, NULL, run, m);
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    if (e == 0)
        return m;
    snprintf(error, KAFKA_TROUBLE, "cannot start a thread: %s", strerror(e));
    destroy(m);
    return NULL;
}

void kafka_monitor_free(struct kafka_monitor *m) {
    if (m == NULL)
        return;
    sem_post(&m->stop);
    pthread_join(m->thread, NULL);
    destroy(m);
}

bool kafka_monitor_is_topic_missing(const struct kafka_monitor *m) {
    return m->missing >= MISSING_MIN;
}
