if not get_option('amqp')
  core_sources += files('absent.c')
  subdir_done()
endif

hot_sources += files(
  'access.c',
  'basic_methods.c',
  'bodies.c',
  'buffered.c',
  'channel.c',
  'consumer.c',
  'content_write.c',
  'deliveries.c',
  'front.c',
  'handout.c',
  'publish.c',
  'queue_methods.c',
  'session.c',
  'session_frames.c',
  'work.c',
)

core_sources += files(
  'auth.c',
  'directory.c',
  'equivalence.c',
  'exchange_methods.c',
  'failed.c',
  'handshake.c',
  'heartbeat.c',
  'names.c',
  'publish_options.c',
  'purge.c',
  'reply.c',
  'settings.c',
  'tx.c',
  'users_file.c',
)
