#include "api/messages/preview.h"

#include "api/parts.h"
#include "api/view.h"
#include "model/schema/payload.h"

enum err preview_message(struct api *api, const struct principal *reader, struct span queue,
                         uint64_t id, size_t bytes, unsigned *flags, struct message_view *ret) {
    if ((*flags & (VIEW_NO_PAYLOAD | VIEW_EXACT)) == 0)
        *flags |= VIEW_DECODED;
    /* VIEW_NO_PAYLOAD leaves a payload over LIMIT_PAYLOAD_AT_ONCE on disk. */
    enum err e =
        parts_message(api, reader, queue, id, bytes > 0 ? *flags | VIEW_NO_PAYLOAD : *flags, ret);
    if (e != OK || bytes == 0)
        return e;
    if (ret->decoded != NULL && ret->decoded->text.n > bytes)
        ret->decoded = NULL;
    if (ret->headers.n > bytes)
        *flags |= VIEW_NO_HEADERS;
    if (ret->payload.n > bytes) {
        *flags |= VIEW_TRUNCATED;
        ret->payload = ret->payload.p ? span_cut_utf8(ret->payload, bytes) : span_str("");
    }
    return OK;
}
