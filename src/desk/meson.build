core_sources += files('front.c')

core_sources += custom_target('desk',
  input: 'page/main.tsx',
  output: 'desk_files.c',
  depfile: 'desk_files.d',
  command: [python, files('pack.py'), esbuild, '@INPUT@', '@OUTPUT@', '@DEPFILE@'])
