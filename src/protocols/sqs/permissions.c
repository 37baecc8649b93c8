/* AddPermission, RemovePermission: statements of the queue's Policy by their label. Nothing here goes by that policy;
 * members of it that somebody else wrote stay as they are. */
#include "protocols/sqs/operations.h"
#include "protocols/sqs/profile.h"

#include "base/json_edit.h"

#include <stdio.h>

enum { ACTIONS_MAX = 7, STATEMENTS_MAX = 20, ACCOUNT_DIGITS = 12 };

/* -- what is asked for ------------------------------------------------------------------------- */

static struct span text_of(const struct json *v) {
    return json_is(v, JSON_STRING) ? json_string(v) : span_of(NULL, 0);
}

static bool is_shared(struct span action) {
    static const char *const actions[] = {
        "*",           "ChangeMessageVisibility",    "DeleteMessage", "GetQueueAttributes",
        "GetQueueUrl", "ListDeadLetterSourceQueues", "PurgeQueue",    "ReceiveMessage",
        "SendMessage",
    };
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        if (span_equal_str(action, actions[i]))
            return true;
    }
    return false;
}

/* The right to a batch is that to its single form: policies don't know it. */
static bool is_for_the_owner(struct span action) {
    static const char batch[] = "Batch";
    size_t n = sizeof batch - 1;
    const struct operation *o = operation_find(action);
    return o != NULL && o->space == NULL &&
           !(action.n > n && memcmp(action.p + action.n - n, batch, n) == 0);
}

static bool check_action(struct call *c, struct span action) {
    return is_shared(action) ||
           call_fail(c, FAULT_INVALID_PARAMETER,
                     "Value SQS:%.*s for parameter ActionName is invalid. Reason: %s",
                     SPAN_ARGS(action),
                     is_for_the_owner(action)
                         ? "Only the queue owner is allowed to invoke this action."
                         : "Please refer to the appropriate WSDL for a list of valid actions.");
}

static bool check_account(struct call *c, struct span account) {
    size_t digits = 0;
    while (digits < account.n && account.p[digits] >= '0' && account.p[digits] <= '9')
        digits++;
    return (digits == account.n && digits == ACCOUNT_DIGITS) ||
           call_fail(c, FAULT_INVALID_PARAMETER,
                     "Value [%.*s] for parameter PrincipalId is invalid. Reason: Unable to verify.",
                     SPAN_ARGS(account));
}

static bool check_label(struct call *c, struct span label) {
    return name_is_plain(label) ||
           call_fail(c, FAULT_INVALID_PARAMETER,
                     "Value %.*s for parameter Label is invalid. Reason: Can only include "
                     "alphanumeric characters, hyphens, or underscores. 1 to 80 in length",
                     SPAN_ARGS(label));
}

static bool check(struct call *c, struct span label, const struct json *accounts,
                  const struct json *actions) {
    if (!check_label(c, label))
        return false;
    if (json_count(actions) == 0)
        return call_fail(c, FAULT_MISSING_PARAMETER, "The request must contain the parameter %s.",
                         "Actions");
    if (json_count(actions) > ACTIONS_MAX)
        return call_fail(c, FAULT_OVER_LIMIT, "%zu Actions were found, maximum allowed is %d.",
                         json_count(actions), ACTIONS_MAX);
    if (json_count(accounts) == 0)
        return check_account(c, span_str(""));
    bool is_good = true;
    for (size_t i = 0; i < json_count(actions) && is_good; i++)
        is_good = check_action(c, text_of(json_at(actions, i)));
    for (size_t i = 0; i < json_count(accounts) && is_good; i++)
        is_good = check_account(c, text_of(json_at(accounts, i)));
    return is_good;
}

/* -- the policy -------------------------------------------------------------------------------- */

static void put_arns(struct json_writer *w, const struct json *accounts) {
    for (size_t i = 0; i < json_count(accounts); i++) {
        char arn[ACCOUNT_DIGITS + 32];
        snprintf(arn, sizeof arn, "arn:aws:iam::%.*s:root",
                 SPAN_ARGS(json_string(json_at(accounts, i))));
        json_put_str(w, arn);
    }
}

static void put_actions(struct json_writer *w, const struct json *actions) {
    for (size_t i = 0; i < json_count(actions); i++) {
        char action[64];
        snprintf(action, sizeof action, "SQS:%.*s", SPAN_ARGS(json_string(json_at(actions, i))));
        json_put_str(w, action);
    }
}

/* A list only when there are several, as Amazon has it. */
static void put_some(struct json_writer *w, const char *name, const struct json *some,
                     void (*put)(struct json_writer *w, const struct json *some)) {
    json_name(w, name);
    if (json_count(some) > 1)
        json_begin(w, '[');
    put(w, some);
    if (json_count(some) > 1)
        json_end(w, ']');
}

static void put_statement(struct json_writer *w, struct span label, struct span arn,
                          const struct json *accounts, const struct json *actions) {
    json_begin(w, '{');
    json_name(w, "Sid");
    json_put_string(w, label);
    json_name(w, "Effect");
    json_put_str(w, "Allow");
    json_name(w, "Principal");
    json_begin(w, '{');
    put_some(w, "AWS", accounts, put_arns);
    json_end(w, '}');
    put_some(w, "Action", actions, put_actions);
    json_name(w, "Resource");
    json_put_string(w, arn);
    json_end(w, '}');
}

/* That of a queue without one, as Amazon begins it. */
static void put_empty_policy(struct span arn, struct buf *out) {
    struct buf id;
    struct json_writer w;
    buf_init(&id, SIZE_MAX);
    buf_add_span(&id, arn);
    buf_add_str(&id, "/SQSDefaultPolicy");
    json_writer_init(&w, out);
    json_begin(&w, '{');
    json_name(&w, "Version");
    json_put_str(&w, "2008-10-17");
    json_name(&w, "Id");
    json_put_string(&w, buf_span(&id));
    json_end(&w, '}');
    buf_release(&id);
}

/* The statements of a policy, as they will be. */
struct statements {
    struct buf text;
    struct json_writer writer;
    size_t n;
    bool had_label; /* one had it, and is left out */
};

/* A single statement may stand without a list. */
static void read_statements(struct statements *s, struct span policy, struct span label) {
    *s = (struct statements){0};
    buf_init(&s->text, SIZE_MAX);
    json_writer_init(&s->writer, &s->text);
    json_begin(&s->writer, '[');
    struct json_error error;
    struct json *root = json_parse_foreign(policy, &error);
    const struct json *all = member(root, "Statement");
    bool is_list = json_is(all, JSON_ARRAY);
    size_t count = is_list ? json_count(all) : all != NULL;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        const struct json *statement = is_list ? json_at(all, i) : all;
        if (span_equal(text_of(member(statement, "Sid")), label)) {
            s->had_label = true;
            continue;
        }
        buf_clear(&text);
        json_dump_exact(statement, &text);
        json_put_raw(&s->writer, buf_span(&text));
        s->n++;
    }
    buf_release(&text);
    json_free(root);
}

/* Without statements, the policy goes. */
static void put_policy(struct call *c, struct profile *p, struct span old, struct statements *s) {
    struct buf policy;
    buf_init(&policy, SQS_POLICY_MAX);
    json_end(&s->writer, ']');
    enum err e =
        s->n > 0 ? json_edit_set(old, span_str("Statement"), buf_span(&s->text), &policy) : OK;
    p->access = buf_span(&policy);
    p->modified_at = c->now;
    if (e == OK)
        (void)profile_put(c, c->queue_name, p);
    else if (e == ERR_TOO_LARGE)
        call_fail(c, FAULT_OVER_LIMIT, "The policy would be longer than %d bytes.", SQS_POLICY_MAX);
    else
        call_fail(c, FAULT_INVALID_PARAMETER, "The queue's Policy has more than one Statement.");
    buf_release(&policy);
}

/* -- operations -------------------------------------------------------------------------------- */

void add_permission(struct call *c) {
    struct span label;
    const struct json *accounts, *actions;
    if (!member_list(c, c->in, "AWSAccountIds", &accounts) ||
        !member_list(c, c->in, "Actions", &actions) || !member_needed(c, c->in, "Label", &label) ||
        !check(c, label, accounts, actions))
        return;
    struct profile p;
    struct statements s;
    struct buf arn, first;
    profile_of(c, &p);
    buf_init(&arn, SIZE_MAX);
    buf_init(&first, SIZE_MAX);
    put_arn(c, c->queue_name, &arn);
    put_empty_policy(buf_span(&arn), &first);
    struct span old = p.access.n > 0 ? p.access : buf_span(&first);
    read_statements(&s, old, label);
    put_statement(&s.writer, label, buf_span(&arn), accounts, actions);
    s.n++;
    if (s.had_label)
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "Value %.*s for parameter Label is invalid. Reason: Already exists.",
                  SPAN_ARGS(label));
    else if (s.n > STATEMENTS_MAX)
        call_fail(c, FAULT_OVER_LIMIT, "%zu Statements were found, maximum allowed is %d.", s.n,
                  STATEMENTS_MAX);
    else
        put_policy(c, &p, old, &s);
    buf_release(&s.text);
    buf_release(&arn);
    buf_release(&first);
    profile_release(&p);
}

void remove_permission(struct call *c) {
    struct span label;
    if (!member_needed(c, c->in, "Label", &label))
        return;
    struct profile p;
    struct statements s;
    profile_of(c, &p);
    read_statements(&s, p.access, label);
    if (s.had_label)
        put_policy(c, &p, p.access, &s);
    else
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "Value %.*s for parameter Label is invalid. Reason: can't find label%s.",
                  SPAN_ARGS(label), p.access.n > 0 ? " on existing policy" : "");
    buf_release(&s.text);
    profile_release(&p);
}
