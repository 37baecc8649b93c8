core_sources += files(
  'push.c',
  'request.c',
  'settings.c',
  'signature.c',
)
