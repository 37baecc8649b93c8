# What comes with the program: settings, and files for systemd, shells, Prometheus and Grafana.
share = get_option('datadir') / 'nixie'
install_data('alerts.yml', 'grafana.json', install_dir: share)
install_data('symbolize', install_dir: share, install_mode: 'rwxr-xr-x')
install_data('../examples/nixie-work@.service', install_dir: share / 'examples')

prefix = get_option('prefix')
confdir = prefix / get_option('sysconfdir') / 'nixie'
settings = confdir / 'nixie.conf'
units = get_option('systemdsystemunitdir')
units = units != '' ? units : prefix / 'lib/systemd/system'

# Each unit is made twice: for this installation, and with the paths of a release archive, which `nixie init --system` embeds.
embedded_dist_files = files('nixie.conf', 'nixie.sysusers', 'nixie-backup.timer')
foreach is_embedded : [false, true]
  paths = is_embedded ? {'bindir': '/usr/local/bin', 'confdir': '/etc/nixie'} : {'bindir': prefix / get_option('bindir'), 'confdir': confdir}
  foreach unit, values : {
    'nixie.service': {
      'description': 'Nixie message queue server',
      'options': '--config ' + paths['confdir'] / 'nixie.conf',
      'state': 'nixie',
    },
    'nixie@.service': {
      'description': 'Nixie message queue server, shard %i',
      'options': '--config ' + paths['confdir'] / 'shards/%i.conf --data %S/nixie-shards/%i',
      'state': 'nixie-shards/%i',
    },
    'nixie-backup.service': {},
    'nixie-backup@.service': {'settings': paths['confdir'] / 'backups/%i.conf'},
  }
    configured = configure_file(
      input: unit.replace('nixie@', 'nixie') + '.in',
      output: (is_embedded ? 'embedded-' : '') + unit,
      configuration: paths + values,
      install: not is_embedded,
      install_dir: units)
    embedded_dist_files += is_embedded ? [configured] : []
  endforeach
endforeach
install_data('nixie-backup.timer', install_dir: units)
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
