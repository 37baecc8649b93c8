core_sources += files(
  'acknowledge.c',
  'admin_methods.c',
  'data_methods.c',
  'deliveries.c',
  'front.c',
  'names.c',
  'publish.c',
  'pull.c',
  'seek_methods.c',
  'streaming_pull.c',
  'subscription.c',
)
