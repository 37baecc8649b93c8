core_sources += files(
  'request.c',
  'response.c',
  'session.c',
  'status.c',
  'wire.c',
)
