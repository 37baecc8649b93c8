core_sources += files(
  'damage.c',
  'doctor.c',
  'durations.c',
  'ignored.c',
  'no_effect.c',
  'outage.c',
  'parked.c',
  'push.c',
  'resources.c',
  'slowdown.c',
  'subscription.c',
)
