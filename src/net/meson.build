hot_sources += files(
  'conn.c',
  'conn_out.c',
  'loop.c',
  'reply_budget.c',
  'time_share.c',
)

core_sources += files(
  'budget.c',
  'crypto.c',
  'descriptors.c',
  'destination.c',
  'forwarded.c',
  'listener.c',
  'probe_reserve.c',
  'refusals.c',
  'relay.c',
  'send_window.c',
  'tls.c',
)
