/* The list is stored as a source entry. */
#include "engine/cluster_members.h"

#include "engine/store/audit.h"
#include "engine/store/source_records.h"

static struct record_source members_entry(struct span list) {
    return (struct record_source){
        .kind = SOURCE_ENTRY_COLLECTED, .source = span_str(CLUSTER_MEMBERS_SOURCE), .value = list};
}

struct span engine_members(const struct engine *e) {
    const struct record_source key = members_entry(span_of(NULL, 0));
    const struct source_entry *entry = source_entry_find(&e->st.sources, &key);
    return entry != NULL ? entry->image.value : key.value;
}

static enum err write_members(struct engine *e, enum log_use use, struct span list,
                              const struct audit_entry *entry) {
    const struct record_source r = members_entry(list);
    return emit_source_records(e, use, &r, 1, entry);
}

enum err engine_set_members(struct engine *e, struct span list) {
    return write_members(e, LOG_USE_OPTIONAL, list, NULL);
}

enum err engine_remove_member(struct engine *e, int64_t now, struct span list, struct span node,
                              const struct act *act) {
    const struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_NODE_REMOVED,
                                      .scope = node,
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = span_str("node removed from the cluster")};
    return write_members(e, LOG_USE_SETTLE, list, &entry);
}
