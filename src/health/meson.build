hot_sources += files(
  'evidence.c',
  'objectives.c',
)

core_sources += files(
  'backlog_trend.c',
  'health.c',
  'schedule_fault.c',
  'text.c',
)
