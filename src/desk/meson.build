core_sources += files('front.c')

page = [
  'api.js',
  'icon.svg',
  'index.html',
  'letters_table.js',
  'main.js',
  'payload.js',
  'queues.js',
  'scans.js',
  'screens/activity.js',
  'screens/acts.js',
  'screens/cause.js',
  'screens/causes.js',
  'screens/doctor.js',
  'screens/help.js',
  'screens/letter.js',
  'screens/letters.js',
  'screens/overview.js',
  'screens/queue.js',
  'screens/queues.js',
  'screens/redrives.js',
  'screens/sign_in.js',
  'settings.js',
  'style.css',
  'theme.js',
  'ui.js',
  'words.js',
]
page_files = []
foreach name : page
  page_files += files('page' / name)
endforeach
core_sources += custom_target('desk',
  input: page_files,
  output: 'desk_files.c',
  command: [find_program('pack.py'), '@OUTPUT@', meson.current_source_dir() / 'page', page])
