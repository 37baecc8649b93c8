core_sources += files(
  'files.c',
  'init.c',
  'join.c',
  'lines.c',
  'next_steps.c',
  'system.c',
)

core_sources += custom_target('dist files',
  input: embedded_dist_files,
  output: 'dist_files.c',
  command: [python, files('embed.py'), '@OUTPUT@', '@INPUT@'])
