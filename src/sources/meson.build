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
  'kafka/group.c',
  'kafka/inspect.c',
  'kafka/kafka.c',
  'kafka/options.c',
  'kafka/outgoing.c',
  'kafka/partition.c',
  'kafka/reader.c',
  'kafka/skip.c',
  'kafka/subscription.c',
  'kafka/trial_topic.c',
  'kafka/watch.c',
  'kafka/writer.c',
  'pulsar/chunks.c',
  'pulsar/client.c',
  'pulsar/connection.c',
  'pulsar/consumer.c',
  'pulsar/cursor.c',
  'pulsar/entry.c',
  'pulsar/frame.c',
  'pulsar/names.c',
  'pulsar/pulsar.c',
  'pulsar/reader.c',
  'pulsar/record.c',
  'pulsar/writer.c',
  'reader.c',
  'registry.c',
  'request.c',
  'schema_fetcher.c',
  'sender.c',
  'session.c',
  'skip_request.c',
  'sources.c',
  'sqs/client.c',
  'sqs/message.c',
  'sqs/queues.c',
  'sqs/reader.c',
  'sqs/sqs.c',
  'sqs/writer.c',
  'stream.c',
  'transport.c',
  'watcher.c',
)

if get_option('amqp')
  sources_files += files(
    'rabbitmq/client.c',
    'rabbitmq/message.c',
    'rabbitmq/queues.c',
    'rabbitmq/rabbitmq.c',
    'rabbitmq/reader.c',
    'rabbitmq/subscription.c',
    'rabbitmq/writer.c',
  )
else
  sources_files += files('rabbitmq/absent.c')
endif

subdir('pulsar')

core_sources += sources_files
