core_sources += files(
  'alerts.c',
  'digest.c',
  'formats.c',
  'incidents.c',
  'post.c',
  'sign.c',
  'source_alerts.c',
  'state.c',
  'watch.c',
)
