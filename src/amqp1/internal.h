/* Shared by connection.c, session.c and link.c. */
#pragma once

#include "amqp1/connection.h"

#define AMQP1_WINDOW (1 << 20) /* of a session, in frames; TCP provides the back pressure */

/* connection.c */
void amqp1_write(struct amqp1_connection *c, const struct amqp1_frame *f, struct buf *out);
/* Closes the connection if it buffers more than AMQP1_BUFFERED_BYTES_MAX. */
void amqp1_check_buffered(struct amqp1_connection *c);

/* session.c */
void amqp1_session_receive(struct amqp1_connection *c, const struct amqp1_frame *f);
void amqp1_session_free(struct amqp1_session *s, const struct amqp1_error *error);
/* Writes a frame that must not overtake the session's transfers, or that is one. */
void amqp1_session_write(struct amqp1_session *s, struct amqp1_frame *f);
/* `l` is NULL for a flow of the session alone. */
void amqp1_session_write_flow(struct amqp1_session *s, const struct amqp1_link *l);

/* link.c */
void amqp1_link_receive_attach(struct amqp1_session *s, const struct amqp1_frame *f);
void amqp1_link_receive_flow(struct amqp1_link *l, const struct amqp1_flow *flow);
void amqp1_link_receive_transfer(struct amqp1_link *l, const struct amqp1_frame *f);
void amqp1_link_receive_detach(struct amqp1_link *l, const struct amqp1_detach *detach);
void amqp1_link_free(struct amqp1_link *l, const struct amqp1_error *error);
