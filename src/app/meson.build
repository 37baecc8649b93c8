# main.c is not listed: it is the one file outside the library.
hot_sources += files(
  'fronts.c',
  'serve.c',
)

core_sources += files(
  'alert_settings.c',
  'certificate_names.c',
  'check.c',
  'checkpoints.c',
  'clock_watch.c',
  'cluster.c',
  'cluster_init.c',
  'cluster_leave.c',
  'cluster_repair.c',
  'cluster_settings.c',
  'config.c',
  'config_help.c',
  'default_settings.c',
  'leadership.c',
  'preflight.c',
  'proxy_settings.c',
  'recover.c',
  'reload.c',
  'removed_settings.c',
  'repair_files.c',
  'resources.c',
  'restore.c',
  'restore_copy.c',
  'salvage.c',
  'salvage_report.c',
  'scrubber.c',
  'serve_cluster.c',
  'serve_disk.c',
  'serve_settings.c',
  'shared_settings.c',
  'staging.c',
  'switchover.c',
)

subdir('init')
