core_sources += files('front.c')

core_sources += custom_target('desk',
  input: 'page/main.tsx',
  output: 'desk_files.c',
  depfile: 'desk_files.d',
  command: [find_program('pack.py'), find_program('esbuild'), '@INPUT@', '@OUTPUT@', '@DEPFILE@'])
