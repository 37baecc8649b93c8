# What comes with the program: settings, and files for systemd, shells, Prometheus and Grafana.
share = get_option('datadir') / 'nixie'
install_data('alerts.yml', 'grafana.json', install_dir: share)
install_data('../examples/nixie-work@.service', install_dir: share / 'examples')

prefix = get_option('prefix')
settings = prefix / get_option('sysconfdir') / 'nixie/nixie.conf'
units = get_option('systemdsystemunitdir')
shard_settings = prefix / get_option('sysconfdir') / 'nixie/shards/%i.conf'
foreach unit, values : {
  'nixie.service': {
    'description': 'Nixie message queue server',
    'options': '--config ' + settings,
    'state': 'nixie',
  },
  'nixie@.service': {
    'description': 'Nixie message queue server, shard %i',
    'options': '--config ' + shard_settings + ' --data %S/nixie-shards/%i',
    'state': 'nixie-shards/%i',
  },
}
  configure_file(
    input: 'nixie.service.in',
    output: unit,
    configuration: values + {'bindir': prefix / get_option('bindir')},
    install_dir: units != '' ? units : prefix / 'lib/systemd/system')
endforeach
configure_file(
  input: 'nixie-backup@.service.in',
  output: 'nixie-backup@.service',
  configuration: {
    'bindir': prefix / get_option('bindir'),
    'settings': prefix / get_option('sysconfdir') / 'nixie/backups/%i.conf',
  },
  install_dir: units != '' ? units : prefix / 'lib/systemd/system')
install_data('nixie.sysusers', rename: 'nixie.conf', install_dir: prefix / 'lib/sysusers.d')

# Those of a person are kept: scripts/install removes them only while they are ours.
meson.add_install_script('install-settings', meson.current_source_dir() / 'nixie.conf', settings)

# Scripts run after all files are installed.
meson.add_install_script(python, files('rewrite-links'), prefix / get_option('datadir') / 'doc/nixie')

completion = '../src/cli/completion'
install_data(completion / 'nixie.bash', rename: 'nixie', install_dir: get_option('datadir') / 'bash-completion/completions')
install_data(completion / 'nixie.fish', install_dir: get_option('datadir') / 'fish/vendor_completions.d')
install_data(completion / 'nixie.zsh', rename: '_nixie',
  install_dir: get_option('datadir') / 'zsh' / (prefix == '/usr' ? 'vendor-completions' : 'site-functions'))
