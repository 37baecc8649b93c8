core_sources += files(
  'bounded_io.c',
  'files.c',
  'verifier.c',
)
