core_sources += files(
  'content.c',
  'edit.c',
  'exposure.c',
  'path.c',
  'path_edit.c',
  'reader.c',
  'restore.c',
  'rewrap.c',
)
