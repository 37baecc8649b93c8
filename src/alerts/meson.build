core_sources += files(
  'alerts.c',
  'causes.c',
  'digest.c',
  'formats.c',
  'incidents.c',
  'post.c',
  'sign.c',
  'source_alerts.c',
  'state.c',
  'triggers.c',
  'waiting.c',
  'watch.c',
)
