core_sources += files(
  'avro.c',
  'avro_schema.c',
  'payload.c',
  'protobuf.c',
)
