core_sources += files(
  'gzip.c',
  'request.c',
  'response.c',
  'session.c',
  'status.c',
  'wire.c',
)
