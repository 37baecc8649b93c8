hot_sources += files(
  'protection.c',
  'protection_report.c',
  'protection_retries.c',
  'scopes.c',
  'window.c',
)

core_sources += files(
  'breaker.c',
  'gate.c',
  'slowdown.c',
  'throttle.c',
)
