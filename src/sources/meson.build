sources_deps = []
sources_files = files(
  'batch.c',
  'connector.c',
  'connectors.c',
  'definition.c',
  'kafka/client.c',
  'kafka/collector.c',
  'kafka/convert.c',
  'kafka/dialect.c',
  'kafka/fetcher.c',
  'kafka/inspect.c',
  'kafka/kafka.c',
  'kafka/options.c',
  'kafka/outgoing.c',
  'kafka/partition.c',
  'kafka/reader.c',
  'kafka/subscription.c',
  'kafka/writer.c',
  'reader.c',
  'request.c',
  'sender.c',
  'session.c',
  'sources.c',
  'watcher.c',
)

core_sources += sources_files
