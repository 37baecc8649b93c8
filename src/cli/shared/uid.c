#include "cli/shared/uid.h"

#include "cli/text.h"
#include "model/uid.h"

int uid_check_argument(const struct cli *cli, const char *name, const char *uid) {
    if (uid_is_valid(span_str(uid)))
        return -1;
    return cli_usage_error(cli, "%s: must be 1 to %d bytes of UTF-8", name, LIMIT_UID);
}

void uid_begin_request(struct remote *r, const char *queue, const char *uid) {
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/uids/");
    text_add_segment(uid, &r->path);
}
