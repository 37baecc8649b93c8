core_sources += files(
  'export.c',
  'fields.c',
  'http.c',
  'matcher.c',
  'receiver.c',
  'report.c',
)
