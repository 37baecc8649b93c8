core_sources += files(
  'budget.c',
  'conn.c',
  'conn_out.c',
  'crypto.c',
  'destination.c',
  'forwarded.c',
  'listener.c',
  'loop.c',
  'relay.c',
  'reply_budget.c',
  'send_window.c',
  'tls.c',
)
