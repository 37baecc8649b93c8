core_sources += files(
  'content.c',
  'path.c',
  'reader.c',
  'restore.c',
)
