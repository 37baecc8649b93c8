core_sources += files(
  'connection.c',
  'origin.c',
  'query.c',
  'request.c',
  'response.c',
  'server.c',
  'stream.c',
)
