/* The records of exchanges, bindings, policies by pattern, and keys that a person parked. */
#include "log/record_codec.h"

void record_exchange_spans(const struct record_exchange *r,
                           struct span ret[static EXCHANGE_SPANS]) {
    ret[0] = r->name;
    ret[1] = r->alternate;
    ret[2] = r->arguments;
}

void exchange_fields(struct codec *c, struct any_record *r) {
    struct record_exchange *x = &r->exchange;
    CODE(c, x->exchange, 8);
    CODE_BYTE(c, x->type, EXCHANGE_LOCAL_RANDOM);
    bool is_quorum = x->default_queue_type == QUEUE_QUORUM;
    CODE_FLAGS(c, &x->durable, &x->auto_delete, &x->internal, &x->has_alternate, &x->reads_deaths,
               &is_quorum, &x->is_delayed);
    x->default_queue_type = is_quorum ? QUEUE_QUORUM : QUEUE_CLASSIC;
    code_data(c, &x->name, 4);
    code_data(c, &x->alternate, 4);
    code_data(c, &x->arguments, 4);
    code_require(c, x->exchange > 0);
}

void topic_key_fields(struct codec *c, struct any_record *r) {
    struct record_topic_key *k = &r->topic_key;
    CODE(c, k->hash.lo, 8);
    CODE(c, k->hash.hi, 8);
    CODE(c, k->id, 8);
    CODE(c, k->until, 8);
    code_require(c, k->id > 0 && k->id <= LIMIT_ID);
}

void binding_fields(struct codec *c, struct any_record *r) {
    struct record_binding *b = &r->binding;
    CODE(c, b->binding, 8);
    CODE(c, b->source, 8);
    CODE(c, b->destination, 8);
    CODE_BYTE(c, b->to_exchange, true);
    code_data(c, &b->key, 4);
    code_data(c, &b->arguments, 4);
    code_require(c, b->binding > 0 && b->source > 0 && b->destination > 0);
}

void record_pattern_spans(const struct record_pattern *r, struct span ret[static PATTERN_SPANS]) {
    ret[0] = r->policy.vhost;
    ret[1] = r->policy.name;
    ret[2] = r->policy.pattern;
    ret[3] = r->policy.definition;
}

void pattern_fields(struct codec *c, struct any_record *r) {
    struct pattern_policy *p = &r->pattern.policy;
    CODE(c, r->pattern.pattern, 4);
    CODE_BYTE(c, p->applies, APPLIES_QUORUM);
    CODE(c, p->priority, 8);
    code_data(c, &p->vhost, 4);
    code_data(c, &p->name, 4);
    code_data(c, &p->pattern, 4);
    code_data(c, &p->definition, 4);
    code_require(c, r->pattern.pattern > 0);
}

void record_parked_key_spans(const struct record_parked_key *r,
                             struct span ret[static PARKED_KEY_SPANS]) {
    ret[0] = r->key;
    ret[1] = r->by;
    ret[2] = r->reason;
}

void parked_key_fields(struct codec *c, struct any_record *r) {
    struct record_parked_key *k = &r->parked_key;
    CODE(c, k->queue, 8);
    CODE(c, k->parked_at, 8);
    code_data(c, &k->key, 4);
    code_data(c, &k->by, 4);
    code_data(c, &k->reason, 4);
    code_require(c, k->queue > 0 && k->key.n > 0);
}
