hot_sources += files(
  'connection.c',
  'origin.c',
  'query.c',
  'request.c',
  'response.c',
)

core_sources += files(
  'server.c',
  'stream.c',
)
