core_sources += files(
  'history.c',
  'push.c',
  'request.c',
  'settings.c',
  'signature.c',
)
