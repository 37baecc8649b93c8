/* A session runs blocking connector calls on a thread, and tracks their failures. Loop thread, except where
 * noted. While it is busy, the thread owns `context`, `handle` and `secrets_version`. */
#pragma once

#include "service/service.h"
#include "sources/definition.h"

#include <pthread.h>

struct source_session {
    struct service *service;
    const struct source_definition *definition;
    struct source_context context;
    void *handle; /* the connector's, or NULL */
    uint64_t secrets_version;

    bool (*run)(struct source_session *s);
    pthread_t thread;
    atomic_bool is_stopping, has_returned;
    bool is_busy, has_thread, is_ok;

    char error[SOURCE_TEXT_MAX]; /* UTF-8; empty unless it is failing */
    int64_t failing_since;
    int64_t retry_at, backoff_ms; /* on the loop's clock */
    uint64_t errors;
};

void source_session_init(struct source_session *s, struct service *service,
                         const struct source_definition *d);
/* Calls `run` on a new thread, which then wakes the loop. `run` returns false after source_fail(). */
void source_session_start(struct source_session *s, bool (*run)(struct source_session *s));
/* True once after each run has returned; `is_ok` is then its result. */
bool source_session_reap(struct source_session *s);
/* Interrupts the run, if any, and blocks until it has returned. */
void source_session_join(struct source_session *s);
/* Neither busy nor waiting after a failure. */
bool source_session_is_ready(const struct source_session *s);
void source_session_fail(struct source_session *s, const char *error);
void source_session_recover(struct source_session *s);

/* Session thread: opens the handle, or reopens it if a secret has changed. */
bool source_session_connect(struct source_session *s, void *(*open)(struct source_context *),
                            void (*close)(void *));
/* Session thread, or any while it is not busy. */
void source_session_disconnect(struct source_session *s, void (*close)(void *));

/* Copies a connector's text as valid UTF-8. Any thread. */
void source_text_copy(const char *text, char out[static SOURCE_TEXT_MAX]);
