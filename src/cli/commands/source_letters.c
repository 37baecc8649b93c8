#include "cli/commands/source_letters.h"

#include "cli/jobs/bulk.h"
#include "cli/jobs/job.h"
#include "cli/out.h"
#include "cli/shared/sources.h"
#include "cli/shared/story.h"

#include "base/number.h"

enum { ALL_LETTERS_WAIT_S = 600 };

static void write_return(struct json_writer *w) {
    body_put_flag(w, "return", true);
}

int source_return_run(struct cli *cli, const char *name, char **filter,
                      const struct letter_options *o) {
    struct bulk bulk = {.path = "/redrives",
                        .verb = "Pause the source and return",
                        .write = write_return,
                        .is_all = o->is_all || filter[0] == NULL,
                        .reason = o->reason,
                        .is_sure = o->is_sure,
                        .is_dry_run = o->is_dry_run,
                        .is_not_waiting = o->is_not_waiting,
                        BULK_NOT_GIVEN};
    int code = subject_read(&bulk.subject, cli, name, filter);
    if (code < 0)
        code = bulk_check(&bulk, cli);
    if (code < 0)
        code = bulk_run(&bulk, cli);
    if (!o->is_dry_run && (code == CLI_DONE || code == CLI_PARTLY))
        cli_note(cli, "the source stays paused; if you resume it, it collects the letters again");
    subject_release(&bulk.subject);
    return code;
}

static int write_body(struct remote *r, char **ids, const struct letter_options *o) {
    struct json_writer w;
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_number(&w, "job", o->job);
    body_put_flag(&w, "dry_run", o->is_dry_run);
    body_put_text(&w, "reason", o->reason);
    if (ids != NULL && ids[0] != NULL) {
        json_name(&w, "ids");
        json_begin(&w, '[');
        for (int64_t id; *ids != NULL; ids++) {
            int code = story_read_id(r->cli, *ids, &id);
            if (code >= 0)
                return code;
            json_put_i64(&w, id);
        }
        json_end(&w, ']');
    }
    json_end(&w, '}');
    return -1;
}

/* Says why fewer letters were recalled than the job has sent. */
static void compare_with_job(struct remote *r, const char *name, int64_t job, uint64_t recalled) {
    remote_begin(r);
    buf_printf(&r->path, "/redrives/%lld", (long long)job);
    remote_run(r, "GET", 0);
    const uint64_t sent = job_number(r->reply, "not_returned");
    if (remote_is_success(r) && span_equal_str(reply_text(r->reply, "queue"), name) &&
        recalled < sent)
        cli_note(
            r->cli,
            "%s of the job's letters were left out: their copies have expired or were removed for space, or they were recalled or sent again",
            number_grouped(sent - recalled).text);
}

int source_recall_run(struct cli *cli, const char *name, char **ids,
                      const struct letter_options *o) {
    if ((ids[0] != NULL) + (o->job != OPTION_NOT_GIVEN) + o->is_all != 1)
        return cli_usage_error(cli, "recall needs either ids, --job N or --all");
    struct remote *r = cli->remote;
    remote_begin_queue(r, name);
    buf_add_str(&r->path, "/recall");
    int code = write_body(r, ids, o);
    if (code >= 0)
        return code;
    remote_run(r, "POST", ALL_LETTERS_WAIT_S);
    if ((code = remote_check(r, name)) >= 0)
        return code;
    uint64_t count = job_number(r->reply, "recalled"), named = 0;
    while (ids[named] != NULL)
        named++;
    if (cli->format == FORMAT_TABLE)
        out_fact(o->is_dry_run ? "would be recalled" : "recalled",
                 span_str(number_grouped(count).text));
    else
        out_document(cli, r->reply);
    if (o->job != OPTION_NOT_GIVEN)
        compare_with_job(r, name, o->job, count);
    if (count == 0 || count < named)
        cli_error(cli,
                  "%s: %s no kept copy; only letters with the status not_returned can be recalled",
                  name, count > 0 ? "some of these letters have" : "the selection has");
    return out_check(cli, count == 0 ? CLI_NOT_FOUND : count < named ? CLI_PARTLY : CLI_DONE);
}

int source_remap_run(struct cli *cli, const char *name, const struct letter_options *o) {
    struct remote *r = cli->remote;
    remote_begin_source(r, name);
    buf_add_str(&r->path, "/remap");
    (void)write_body(r, NULL, o);
    remote_run(r, "POST", ALL_LETTERS_WAIT_S);
    int code = remote_check(r, name);
    if (code >= 0 || (code = out_only(cli, r->reply)) != CLI_DONE ||
        job_number(r->reply, "skipped") == 0)
        return code;
    cli_error(
        cli,
        "%s: some letters were skipped; if a job holds them, run this again after it has ended",
        name);
    return CLI_PARTLY;
}
