#include "cli/policy/policy_warnings.h"

#include "base/json_member.h"
#include "cli/remote.h"
#include "cli/text.h"

void policy_warnings_print(const struct cli *cli, const struct json *reply) {
    const struct json *warnings = member_array(reply, "warnings");
    for (size_t i = 0; i < json_count(warnings); i++) {
        struct buf line = {.max = SIZE_MAX};
        text_escape(reply_text(reply, "queue"), TEXT_ONE_LINE, &line);
        buf_add_str(&line, ": ");
        text_escape(reply_text(json_at(warnings, i), "message"), TEXT_ONE_LINE, &line);
        cli_note(cli, "warning: %.*s", (int)line.n, (const char *)line.p);
        buf_release(&line);
    }
}
