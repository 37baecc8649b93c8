hot_sources += files(
  'evidence.c',
  'incidents.c',
  'objectives.c',
)

core_sources += files(
  'backlog_trend.c',
  'health.c',
  'incident_digest.c',
  'incident_text.c',
  'schedule_fault.c',
  'text.c',
)
