if not get_option('amqp')
  core_sources += files('absent.c')
  subdir_done()
endif

core_sources += files(
  'access.c',
  'auth.c',
  'basic_methods.c',
  'bodies.c',
  'buffered.c',
  'channel.c',
  'consumer.c',
  'content_write.c',
  'deliveries.c',
  'directory.c',
  'equivalence.c',
  'exchange_methods.c',
  'failed.c',
  'front.c',
  'handout.c',
  'handshake.c',
  'heartbeat.c',
  'names.c',
  'publish.c',
  'publish_options.c',
  'purge.c',
  'queue_methods.c',
  'reply.c',
  'session.c',
  'settings.c',
  'tx.c',
  'users_file.c',
  'work.c',
)
