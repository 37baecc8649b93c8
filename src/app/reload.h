/* Reads the settings of a running server again, with the tokens, users and certificates that they name, beside
 * the loop: clients do not wait for files. Loop thread. */
#pragma once

#include "app/config.h"
#include "net/loop.h"

struct tls_context;

struct reload {
    struct loop_aside aside; /* first */
    struct loop *loop;
    int argc; /* what the server was started with */
    char **argv;
    /* Called when they were read. `config` is NULL when `trouble` says what is wrong; else the three are the
     * new ones, and its own from then on (tls may be NULL). */
    void (*done)(struct reload *r);
    struct config *config;
    struct fronts fronts;
    struct tls_context *tls;
    struct trouble trouble;
    const struct config *running;          /* stays as it is until `done` */
    const struct tls_context *running_tls; /* likewise; may be NULL */
    bool is_busy, is_asked_again;
    bool is_check;      /* it only validates the settings */
    int64_t checked_at; /* by loop_now */
    /* Where the last reload or check found an error, such as FILE:LINE; otherwise empty. The error itself may quote a secret. */
    char error_place[256];
};

/* False when `t` says what is wrong; *ret_tls is NULL when there is to be none. */
bool reload_open_tls(const struct config *c, struct tls_context **ret_tls, struct trouble *t);
/* Begins, or begins once more when it is at it. */
void reload_begin(struct reload *r, const struct config *running,
                  const struct tls_context *running_tls);
/* After a refused reload, updates `error_place` every few seconds, without applying anything. Call it about once a second. */
void reload_check_again(struct reload *r, const struct config *running,
                        const struct tls_context *running_tls);
/* Frees the new ones, which nobody wants. */
void reload_discard(struct reload *r);
