core_sources += files(
  'alerts.c',
  'post.c',
  'sign.c',
  'source_alerts.c',
  'watch.c',
)
