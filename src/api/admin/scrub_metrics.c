#include "api/admin/scrub_metrics.h"

#include "api/admin/metrics.h"
#include "service/cluster.h"

void scrub_metrics_put(const struct scrub_status *s, struct buf *out) {
    if (s->is_on)
        put_one(out, "nixie_scrub_age_seconds", "gauge",
                "Time since the last complete scrub began, or since the process started.",
                (uint64_t)s->age_ms / 1000);
    put_one(out, "nixie_scrub_passes_total", "counter", "Complete passes of the scrub.", s->passes);
    put_one(out, "nixie_scrub_read_bytes_total", "counter", "Bytes that the scrub has read.",
            s->read_bytes);
    put_one(out, "nixie_log_repairs_total", "counter",
            "Damaged parts of the log that were repaired in place.", s->repairs);
    put_one(out, "nixie_log_restored_records_total", "counter",
            "Damaged records that nixie repair replaced from a backup.", s->restored);
}

void scrub_metrics_put_node(const struct cluster_view *v, struct buf *out) {
    if (v->leads) /* it has these series on its client port */
        return;
    scrub_metrics_put(&v->scrub, out);
    put_one(out, "nixie_damaged_records", "gauge", "Known damaged places in the log.",
            v->scrub.damaged);
}
