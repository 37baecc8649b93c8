# main.c is not listed: it is the one file outside the library.
core_sources += files(
  'check.c',
  'cluster.c',
  'cluster_init.c',
  'cluster_leave.c',
  'cluster_settings.c',
  'config.c',
  'fronts.c',
  'preflight.c',
  'recover.c',
  'reload.c',
  'resources.c',
  'restore.c',
  'serve.c',
  'shared_settings.c',
)
