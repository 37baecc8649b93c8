/* --set PATH=VALUE, --remove PATH and --header NAME=VALUE as the patch of docs/protocols/http-api.md. What is
 * removed goes before what is set, so that a value can be begun anew. One thread. */
#pragma once

#include "base/bytes.h"
#include "cli/options.h"

struct patch_args {
    struct option_list removals, sets, headers;
};

/* `to` is a struct patch_args. */
#define PATCH_OPTION_SET(to)                                                                       \
    {                                                                                              \
        .name = "set", .value = "PATH=VALUE", .list = &(to).sets,                                  \
        .help = "set payload.a.b or header.NAME to a JSON value or a string; may be repeated"      \
    }
#define PATCH_OPTION_REMOVE(to)                                                                    \
    {                                                                                              \
        .name = "remove", .value = "PATH", .list = &(to).removals,                                 \
        .help = "remove payload.a.b or header.NAME from each copy; may be repeated"                \
    }
#define PATCH_OPTION_HEADER(to)                                                                    \
    {                                                                                              \
        .name = "header", .letter = 'H', .value = "K=V", .list = &(to).headers,                    \
        .help = "set a header to a string; may be repeated"                                        \
    }

bool patch_args_given(const struct patch_args *args);
/* Appends the patch as JSON text. -1, or CLI_USAGE and said. */
int patch_args_build(const struct patch_args *args, const struct cli *cli, struct buf *ret);
