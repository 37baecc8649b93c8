core_sources += files(
  'ambient.c',
  'aws.c',
  'aws_signature.c',
  'fetch.c',
  'http.c',
  'methods.c',
  'provider.c',
)
