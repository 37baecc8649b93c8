core_sources += files(
  'bounded_io.c',
  'export.c',
  'files.c',
  'generations.c',
  'verifier.c',
)
