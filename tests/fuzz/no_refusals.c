/* Replaces net/refusals.c in the targets whose connections have no event loop and no listener. */
#include "net/refusals.h"

void refusal_note(struct loop *l, enum server_limit limit, const char *peer) {
    (void)l;
    (void)limit;
    (void)peer;
}

void refusal_note_error(struct loop *l, enum err e, const char *peer) {
    (void)l;
    (void)e;
    (void)peer;
}

void refusal_note_connection(struct conn *c, bool lacks_descriptors) {
    (void)c;
    (void)lacks_descriptors;
}
