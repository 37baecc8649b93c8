core_sources += files(
  'alerts.c',
  'post.c',
  'sign.c',
  'watch.c',
)
