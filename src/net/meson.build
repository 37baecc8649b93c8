core_sources += files(
  'budget.c',
  'conn.c',
  'conn_out.c',
  'destination.c',
  'listener.c',
  'loop.c',
  'relay.c',
  'tls.c',
)
