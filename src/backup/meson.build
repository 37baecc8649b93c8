core_sources += files(
  'files.c',
  'verifier.c',
)
