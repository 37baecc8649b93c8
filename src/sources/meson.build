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
  'reader.c',
  'request.c',
  'sender.c',
  'session.c',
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

core_sources += sources_files
