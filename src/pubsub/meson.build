core_sources += files(
  'admin_methods.c',
  'data_methods.c',
  'front.c',
  'names.c',
  'seek_methods.c',
  'subscription.c',
)
