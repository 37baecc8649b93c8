/* An in-memory connection and the state of its AMQP client. amqp_conn.c implements net/conn.h for it. */
#pragma once

#include "net/conn.h"

#define SEQ_MAX 512

struct conn {
    struct buf in, out;
    void *user;
    struct reply_account account;
    bool is_open, is_finishing, is_paused, wants_run, is_over, is_ended;
    bool reads; /* the client takes what comes */
    /* the client's side */
    struct buf got;
    uint64_t content_left;
    bool wants_header;
    uint64_t tags[8], confirmed[8];
    uint64_t published[8];         /* by channel: confirms asked for */
    uint64_t position[8][SEQ_MAX]; /* the log's end behind each of them */
    unsigned opens[8]; /* confirms are checked in a channel's first life: later ones count anew */
};
