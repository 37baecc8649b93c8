core_sources += files(
  'avro.c',
  'avro_encode.c',
  'avro_schema.c',
  'decimal.c',
  'encode.c',
  'json_schema.c',
  'json_schema_index.c',
  'payload.c',
  'protobuf.c',
  'violation.c',
)
