/* The claimed alerts of one receiver, and the choice of those for its next call. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/order.h"

/* Further alerts for a slow receiver are deferred, so that they do not fill the dispatcher's window. */
#define ALERT_BACKLOG_MAX 1024

/* The alerts of a wave wait for each other, and become one chat message. */
enum alert_wave { WAVE_NONE, WAVE_UNHEALTHY, WAVE_RECOVERED };

struct claimed_alert {
    struct dispatch *dispatch;
    struct alert_position position;
    enum alert_wave wave;
    bool is_test;
    int64_t raised_at;  /* by the server's time */
    int64_t claimed_at; /* by loop_now */
};

struct alert_backlog {
    struct claimed_alert items[ALERT_BACKLOG_MAX];
    unsigned count;
};

struct service;

/* Moves the alerts that the next call may combine to the front, and returns their number: 0 if all wait for their waves. */
unsigned alert_backlog_select(struct alert_backlog *b, struct service *s);
void alert_backlog_remove(struct alert_backlog *b, unsigned first, unsigned count);
