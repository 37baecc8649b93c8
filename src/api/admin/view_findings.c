#include "api/admin/view_findings.h"

#include "api/view.h"
#include "doctor/live/cluster.h"
#include "doctor/live/credentials.h"
#include "doctor/live/scrub.h"
#include "doctor/resources.h"

void view_finding(struct json_writer *w, const struct finding *f) {
    json_begin(w, '{');
    view_str(w, "code", f->code);
    view_str(w, "severity", severity_name(f->severity));
    view_text_or_null(w, "queue", f->queue);
    view_text(w, "fact", f->fact);
    view_text(w, "fix", f->fix);
    if (f->is_advisory)
        view_flag(w, "advisory", true);
    json_end(w, '}');
}

struct findings {
    struct json_writer w;
    uint64_t count;
};

static void put_finding(void *ctx, const struct finding *f) {
    struct findings *all = ctx;
    view_finding(&all->w, f);
    all->count++;
}

static void findings_begin(struct findings *all, struct reply *reply) {
    all->count = 0;
    json_writer_init(&all->w, reply->body);
    json_begin(&all->w, '{');
    json_name(&all->w, "findings");
    json_begin(&all->w, '[');
}

static void findings_end(struct findings *all) {
    json_end(&all->w, ']');
    view_number(&all->w, "count", all->count);
    view_text_or_null(&all->w, "next", span_of(NULL, 0));
    json_end(&all->w, '}');
}

void cluster_findings_reply(const struct cluster_view *v, struct reply *reply) {
    struct findings all;
    findings_begin(&all, reply);
    cluster_findings(v, put_finding, &all);
    cluster_credential_finding(put_finding, &all);
    scrub_findings_of_node(v, put_finding, &all);
    doctor_check_certificate_names(&v->certificate, put_finding, &all);
    findings_end(&all);
}

void hung_disk_reply(struct reply *reply) {
    struct findings all;
    findings_begin(&all, reply);
    hung_disk_finding(put_finding, &all);
    findings_end(&all);
}
