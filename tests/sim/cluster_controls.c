/* Rules of src/replica/ that are broken on purpose, by reaching into a node or by changing what it reads: what is wrong then, the
 * simulation has to find out. */
#include "sim/cluster.h"

#include "log/log_int.h"

/* -- what a node reads -------------------------------------------------------------------------------- */

/* As if the judge did not look at that. */
static bool spoil(const struct member *m, struct postmark *e) {
    const struct node *n = &m->replica.node;
    const struct judge *j = &n->judge;
    switch ((int)m->c->control) {
    case BROKEN_DATA_OF_ANYBODY:
        if (e->kind != POSTMARK_DATA || (e->epoch == j->epoch && e->sender == j->leader))
            return false;
        e->epoch = j->epoch;
        e->sender = j->leader;
        return true;
    case BROKEN_DATA_ANYWHERE:
        if (e->kind != POSTMARK_DATA || e->position <= j->end || e->epoch != j->epoch)
            return false;
        e->position = j->end;
        e->chain = j->chain;
        return true;
    case BROKEN_CLAIM_UNREAD:
        if (e->kind != POSTMARK_CLAIM || e->epoch != j->epoch + 1)
            return false;
        e->seen = j->last;
        e->chain = j->chain;
        return true;
    case BROKEN_GAP_IGNORED:
        if (e->kind != POSTMARK_DATA || e->sender != n->me || e->position <= j->end)
            return false;
        e->position = 0;
        return true;
    default:
        return false;
    }
}

void control_record(void *ctx, struct carried *record) {
    static uint8_t key[POSTMARK_BYTES];
    struct member *m = ctx;
    struct postmark e;
    if (!m->replica.node.judge.is_begun || postmark_get(record->key, record->value, &e) != OK ||
        !spoil(m, &e))
        return;
    postmark_put(key, &e, record->value);
    record->key = span_of(key, sizeof key);
}

/* -- what it knows ------------------------------------------------------------------------------------ */

void control_turn(struct member *m) {
    struct node *n = &m->replica.node;
    struct log *log = m->replica.log;
    switch ((int)m->c->control) {
    case BROKEN_CLAIM_AT_ONCE:
        n->patience_ms = 0;
        break;
    case BROKEN_LEASE_FORGOTTEN:
        n->answers_until_ms = INT64_MAX;
        break;
    case BROKEN_RESIGNED_ANSWERS:
        n->has_resigned = false;
        break;
    case BROKEN_GAP_IGNORED:
        n->beats_ahead = 0;
        break;
    case BROKEN_SAVED_EARLY:
        if (log != NULL)
            (void)m->replica.copier.synced(&m->replica, UINT64_MAX);
        break;
    case BROKEN_CLEANED_EARLY:
        if (log != NULL)
            log->kept = UINT64_MAX;
        break;
    case BROKEN_HUNG_LEADS:
    case BROKEN_HUNG_CLAIMS:
        if (log != NULL && m->leads == (m->c->control == BROKEN_HUNG_LEADS))
            log->health.wait_ms = 0;
        break;
    case BROKEN_SLOW_SUCCEEDS: /* only the current batch counts */
        if (log != NULL)
            memset(log->health.peaks_ms, 0, sizeof log->health.peaks_ms);
        break;
    case BROKEN_OBSOLETE_LOADED:
        m->replica.load_position = 0;
        break;
    case BROKEN_OLD_REPORTS_COUNT:
        for (struct node_peer *p = n->peers; p < n->peers + NODES_MAX; p++)
            p->read_position = UINT64_MAX;
        break;
    case BROKEN_TRIMMED_EARLY:
        if (m->leads)
            node_trim(n, n->judge.end / n->judge.segment_bytes);
        break;
    default:
        break;
    }
}

bool control_leads_unread(struct member *m) {
    struct node *n = &m->replica.node;
    if (m->c->control != BROKEN_LEADS_UNREAD || n->role != NODE_CLAIMS || m->replica.log == NULL ||
        m->leads)
        return false;
    n->role = NODE_LEADS;
    n->out_epoch = n->judge.epoch + 1;
    n->out_chain = n->judge.whole_chain;
    n->out_end = n->judge.whole;
    return true;
}

uint64_t control_durable(const struct member *m) {
    const struct log *log = m->replica.log;
    return m->c->control == BROKEN_ANSWERS_UNREAD     ? log->durable
           : m->c->control == BROKEN_ANSWERS_UNSYNCED ? log->confirmed
                                                      : log_durable(log);
}
