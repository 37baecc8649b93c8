core_sources += files(
  'files.c',
  'judge.c',
  'kafka.c',
  'kafka_conf.c',
  'kafka_health.c',
  'kafka_monitor.c',
  'kafka_topic.c',
  'node.c',
  'node_state.c',
  'postmark.c',
  'replica.c',
  'report.c',
)
