core_sources += files(
  'deaths.c',
  'file.c',
  'history.c',
  'timeline.c',
  'unfinished.c',
)
