core_sources += files(
  'content.c',
  'edit.c',
  'error_mask.c',
  'exposure.c',
  'mask_request.c',
  'path.c',
  'path_edit.c',
  'quotes.c',
  'reader.c',
  'restore.c',
  'rewrap.c',
)
