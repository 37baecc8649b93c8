sources_deps = []
sources_files = files(
  'batch.c',
  'connector.c',
  'connectors.c',
  'definition.c',
  'reader.c',
  'request.c',
  'sender.c',
  'session.c',
  'sources.c',
  'watcher.c',
)

core_sources += sources_files
