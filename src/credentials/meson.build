core_sources += files(
  'ambient.c',
  'aws.c',
  'aws_signature.c',
  'cluster.c',
  'fetch.c',
  'http.c',
  'kafka.c',
  'kafka_properties.c',
  'methods.c',
  'provider.c',
)
