install_man(files(
  'nixie-init.1',
  'nixie-log.1',
  'nixie-redrive.1',
  'nixie-restore.1',
  'nixie-serve.1',
  'nixie-work.1',
  'nixie.1',
))

# These have a page that is made of their help.
commands = [
  'alerts',
  'apply', 'attempts', 'audit', 'backup', 'balance', 'bench', 'cancel', 'claim', 'classify', 'clock', 'cluster', 'completion', 'config', 'dead', 'diff',
  'discard', 'dismiss', 'doctor', 'dump', 'edit', 'enqueue', 'export', 'extend', 'fail', 'find', 'group', 'groups', 'guard', 'help', 'hurry', 'import',
  'import-rabbitmq', 'import-servicebus', 'import-sqs', 'jobs', 'ls', 'outcome', 'park', 'pause', 'plan', 'policies', 'policy', 'purge',
  'push', 'queues', 'regroup', 'release', 'repair', 'replay', 'resume', 'seek', 'snooze',
  'schedules', 'show', 'source', 'stats', 'succeed', 'token', 'top', 'try', 'undiscard', 'unpark', 'version', 'vhost', 'vhosts', 'workers',
  'publish', 'subscribe', 'topic', 'topics', 'unsubscribe',
]
pages = []
foreach command : commands
  pages += 'nixie-' + command + '.1'
endforeach
man_pages = custom_target('man pages',
  depend_files: files('nixie.1', 'nixie-redrive.1', '../scripts/man'),
  output: pages,
  command: [python, files('../scripts/man_pages'), program, '@OUTDIR@', commands],
  install: true,
  install_dir: get_option('mandir') / 'man1')
