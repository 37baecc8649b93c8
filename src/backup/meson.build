core_sources += files(
  'bounded_io.c',
  'files.c',
  'generations.c',
  'verifier.c',
)
