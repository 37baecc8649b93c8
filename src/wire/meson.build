hot_sources += files(
  'sqs/attributes.c',
  'sqs/md5.c',
  'sqs/text.c',
)

core_sources += files(
  'amqp1/decimal.c',
  'amqp1/frame_read.c',
  'amqp1/frame_write.c',
  'amqp1/from_model.c',
  'amqp1/message.c',
  'amqp1/native.c',
  'amqp1/native_body.c',
  'amqp1/reader.c',
  'amqp1/retype.c',
  'amqp1/sas.c',
  'amqp1/to_model.c',
  'amqp1/values.c',
  'amqp1/writer.c',
  'atom/description.c',
  'atom/rule.c',
  'atom/xml.c',
  'pubsub/codec.c',
  'pubsub/json_read.c',
  'pubsub/json_write.c',
  'pubsub/message.c',
  'pubsub/resource.c',
  'sqs/sign.c',
)

if get_option('amqp')
  hot_sources += files(
    'amqp/content.c',
    'amqp/frame.c',
    'amqp/method.c',
  )

  core_sources += files(
    'amqp/deaths.c',
    'amqp/table.c',
    'amqp/table_json.c',
  )
endif

subdir('pubsub')
