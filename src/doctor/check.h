/* Builds the texts of findings, and lists the checks that doctor_check_queue runs. Internal to src/doctor/. */
#pragma once

#include "base/number.h"
#include "base/shell.h"
#include "doctor/doctor.h"
#include "model/policy/alert.h"

/* More than the longest finding: two names of LIMIT_QUEUE_NAME bytes quoted, two owners. */
#define TEXT_BYTES (16 * 1024)

struct check {
    const struct doctor_queue *q; /* NULL: the server */
    doctor_found *found;
    void *ctx;
    struct buf fact, fix;
    bool is_advisory;
    struct span subject;
};

static inline void check_init(struct check *c, const struct doctor_queue *q, doctor_found *found,
                              void *ctx) {
    *c = (struct check){.q = q, .found = found, .ctx = ctx};
    buf_init(&c->fact, TEXT_BYTES);
    buf_init(&c->fix, TEXT_BYTES);
}

static inline void check_release(struct check *c) {
    buf_release(&c->fact);
    buf_release(&c->fix);
}

/* Says what stands in c->fact and c->fix. */
static inline void tell(struct check *c, const char *code, enum severity severity) {
    const struct finding f = {
        .code = code,
        .severity = severity,
        .queue = c->q != NULL ? c->q->name : span_of(NULL, 0),
        .fact = buf_span(&c->fact),
        .fix = buf_span(&c->fix),
        .is_advisory = c->is_advisory,
        .subject = c->subject,
    };
    c->found(c->ctx, &f);
    buf_clear(&c->fact);
    buf_clear(&c->fix);
    c->is_advisory = false;
    c->subject = (struct span){0};
}

static inline void put_text(struct buf *out, const char *before, struct span text,
                            const char *after) {
    buf_add_str(out, before);
    buf_add_span(out, text);
    buf_add_str(out, after);
}

static inline void put_count(struct buf *out, uint64_t n, const char *thing) {
    buf_printf(out, "%s %s%s", number_grouped(n).text, thing, n == 1 ? "" : "s");
}

/* nixie COMMAND QUEUE, and what follows */
static inline void fix_command(struct check *c, const char *command, const char *after) {
    buf_printf(&c->fix, "nixie %s ", command);
    shell_put_argument(&c->fix, c->q->name);
    buf_add_str(&c->fix, after);
}

/* retries.c */
void doctor_check_retries(struct check *c);
void doctor_check_outage(struct check *c);
void doctor_check_endless(struct check *c);

/* retention.c */
void doctor_check_keeping(struct check *c);
void doctor_check_expiry(struct check *c, const struct doctor_state *s);
void doctor_check_expired(struct check *c, const struct doctor_state *s);

/* targets.c */
void doctor_check_target(struct check *c);
void doctor_check_redrive(struct check *c, const struct doctor_redrive *r);

/* owners.c */
void doctor_check_care(struct check *c);
bool doctor_has_alert(const struct doctor_queue *q, enum alert_kind kind);
void doctor_check_sharer(struct check *c);

/* workers.c */
void doctor_check_lease(struct check *c, const struct doctor_state *s);
void doctor_check_workers(struct check *c, const struct doctor_state *s);

/* letters.c */
void doctor_check_limit(struct check *c, const struct doctor_state *s);
void doctor_check_groups(struct check *c, const struct doctor_state *s);
void doctor_check_versions(struct check *c, const struct doctor_letters *l);
void doctor_check_keys(struct check *c, const struct doctor_keys *k);

/* server.c */
void doctor_check_clock(struct check *c, const struct doctor_state *s);
