hot_sources += files(
  'evidence.c',
  'incident_deaths.c',
  'objectives.c',
)

core_sources += files(
  'backlog_trend.c',
  'drops.c',
  'health.c',
  'incident_digest.c',
  'incident_known.c',
  'incident_list.c',
  'incident_outage.c',
  'incident_text.c',
  'incident_triage.c',
  'incidents.c',
  'schedule_fault.c',
  'surge.c',
  'text.c',
  'unseen_failures.c',
)
