#include "base/duration.h"

void text_add_duration(int64_t ms, struct buf *out) {
    long long s = (long long)(ms / 1000);
    if (ms % 1000 == 0 && s < 60)
        buf_printf(out, "%llds", s);
    else if (ms < 1000)
        buf_printf(out, "%lldms", (long long)ms);
    else if (s < 60)
        buf_printf(out, "%lld.%llds", s, (long long)(ms % 1000 / 100));
    else if (s < 3600)
        buf_printf(out, "%lldm%02llds", s / 60, s % 60);
    else if (s < 86400)
        buf_printf(out, "%lldh%02lldm", s / 3600, s % 3600 / 60);
    else
        buf_printf(out, "%lldd%02lldh", s / 86400, s % 86400 / 3600);
}
