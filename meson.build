project('nixie', 'c', 'cpp',
  version: '0.11.0',
  license: 'MIT',
  meson_version: '>=1.0',
  default_options: [
    'c_std=gnu17',
    'cpp_std=c++17',            # only for base/time_zone.cc
    'buildtype=debugoptimized', # -O2 -g
    'warning_level=3',          # -Wall -Wextra -Wpedantic
    'b_ndebug=false',
    'b_pie=true',
  ])

cc = meson.get_compiler('c')

if get_option('b_ndebug') != 'false'
  error('asserts guard durable data and stay on in every build')
endif

sanitized = get_option('b_sanitize') != 'none'
# For the code that most requests run: scripts/README.md#build-time.
hot_options = get_option('hot_lto') ? ['optimization=2'] : []

add_project_arguments(
  '-D_GNU_SOURCE',
  '-DNIXIE_VERSION="@0@"'.format(meson.project_version()),
  '-Wshadow', '-Wconversion', '-Wsign-conversion', '-Wstrict-prototypes', '-Wmissing-prototypes',
  '-Wvla', '-Wundef', '-Wformat=2', '-Wcast-qual', '-Wswitch-enum', '-Wimplicit-fallthrough',
  '-fstack-protector-strong',
  language: 'c')
add_project_arguments('-Wshadow', '-Wconversion', '-fstack-protector-strong', language: 'cpp')
add_project_link_arguments('-Wl,-z,relro', '-Wl,-z,now', language: ['c', 'cpp'])
if sanitized
  add_project_arguments('-fno-sanitize-recover=all', '-fno-omit-frame-pointer', '-DSANITIZED', language: 'c')
elif get_option('optimization') not in ['0', 'plain']
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=3', language: 'c')
endif
if get_option('optimization') == 'g'
  # At this level, gcc's analysis is too weak to avoid false reports. scripts/lint has the warning, at -O2.
  add_project_arguments(cc.get_supported_arguments('-Wno-maybe-uninitialized'), language: 'c')
endif
if get_option('fuzz')
  # Coverage for the fuzzer in everything; its main() only in the targets.
  add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

# -- dependencies, all from the distribution ----------------------------------------------------------

# No lookup fails by itself, so that one message can name everything that is missing.
missing = []
# By their names for pkg-config, with the oldest version that has the functions that Nixie calls.
minimum_versions = {
  'expat': '',
  'libcurl': '7.87',
  'liblz4': '',
  'libnghttp2': '',
  'libpcre2-8': '10.34',
  'libpq': '12',
  'libprotobuf-c': '',
  'libutf8proc': '',
  'libuv': '',
  'libxxhash': '0.8',
  'libzstd': '',
  'ncursesw': '',
  'openssl': '3.0',
  'rdkafka': '2.0',
  'yaml-0.1': '',
  'zlib': '',
} + (get_option('amqp') ? {'librabbitmq': ''} : {})
libraries = []
foreach name, minimum : minimum_versions
  found = dependency(name, required: false, method: 'pkg-config')
  if not found.found()
    missing += minimum == '' ? name : f'@name@ @minimum@ or newer'
  elif minimum != '' and found.version().version_compare('<' + minimum)
    missing += '@0@ @1@ or newer (found @2@)'.format(name, minimum, found.version())
  elif name == 'libxxhash'
    xxhash = found
  else
    libraries += found
  endif
endforeach

foreach name, header : {'cctz': 'cctz/time_zone.h', 'snappy': 'snappy-c.h'}
  libraries += meson.get_compiler('cpp').find_library(name, has_headers: header, required: false)
  missing += libraries[-1].found() ? [] : name
endforeach

# A library of its own on newer distributions; Debian 12 ships its C sources in node-llhttp.
llhttp = dependency('libllhttp', required: false, method: 'pkg-config')
if not llhttp.found() and not import('fs').exists(get_option('llhttp_src') / 'llhttp.c')
  missing += 'libllhttp, or its sources in -Dllhttp_src'
endif
if not cc.has_header_symbol('spawn.h', 'posix_spawn_file_actions_addclosefrom_np', args: '-D_GNU_SOURCE')
  missing += 'glibc 2.34 or newer'
endif

python = find_program('/usr/bin/python3', 'python3', required: false, version: '>=3.9')
esbuild = find_program('esbuild', required: false)
# protoc-c needs no protoc, but is deprecated since protobuf-c 1.5.
protoc = find_program('/usr/bin/protoc', 'protoc-c', 'protoc', required: false)
foreach name, tool : {
  'pkg-config': find_program('pkg-config', 'pkgconf', required: false),
  'python3 3.9 or newer': python,
  'esbuild': esbuild,
  'protoc': protoc,
  'protoc-gen-c, of protobuf-c': find_program('protoc-c', 'protoc-gen-c', required: false),
}
  missing += tool.found() ? [] : name
endforeach
if python.found()
  foreach line : run_command(python, files('src/desk/pack.py'), '--missing', check: true).stdout().split('\n')
    missing += line == '' ? [] : line
  endforeach
endif

if missing.length() > 0
  error('\n  '.join(['missing or too old:'] + missing))
endif

threads = dependency('threads')
libm = cc.find_library('m', required: false)
# base/hash.c inlines xxHash. The library is linked only if it can select vector instructions at run time.
if cc.has_function('XXH3_64bits_withSeed_dispatch', dependencies: xxhash)
  xxhash = declare_dependency(dependencies: xxhash, compile_args: '-DHAVE_XXH3_DISPATCH')
else
  xxhash = xxhash.partial_dependency(compile_args: true, includes: true)
endif

if not llhttp.found()
  llhttp_src = get_option('llhttp_src')
  llhttp_include = include_directories(get_option('llhttp_include'), is_system: true)
  llhttp = declare_dependency(
    include_directories: llhttp_include,
    link_with: static_library('llhttp',
      llhttp_src / 'api.c', llhttp_src / 'http.c', llhttp_src / 'llhttp.c',
      include_directories: llhttp_include,
      c_args: ['-w', '-DLLHTTP_STRICT_MODE=1'],
      override_options: ['warning_level=0', 'werror=false'] + hot_options,
      gnu_symbol_visibility: 'hidden'))
endif

# -- the program ------------------------------------------------------------------------------------------

# With hot_lto, these folders are not optimized, except for their hot_sources. They mostly wait for a user, the network or other folders.
cold_folders = get_option('hot_lto') ? ['credentials', 'backup', 'outbound', 'sources', 'alerts', 'doctor/live', 'api', 'app', 'cli'] : []

# Before the sources, which embed some of its files.
subdir('dist')

# Each folder's meson.build adds its files, one a line in alphabetical order:
#     core_sources += files(
#       'bytes.c',
#       'clock.c',
#     )
# A file in which an ordinary request spends its time goes to hot_sources instead.
hot_sources = []
warm_sources = []
cold_sources = []
folders = ['base', 'model', 'diagnosis', 'protection', 'health', 'doctor', 'wire', 'log', 'engine', 'net', 'service', 'credentials',
  'replica', 'backup', 'outbound', 'sources', 'alerts', 'push', 'history', 'doctor/live', 'http', 'api', 'amqp1', 'protocols',
  'desk', 'app', 'cli']
foreach folder : folders
  core_sources = []
  subdir('src' / folder)
  if folder in cold_folders
    cold_sources += core_sources
  else
    warm_sources += core_sources
  endif
endforeach

# --git-dir keeps Git from reporting an unrelated repository that encloses an unpacked source archive.
warm_sources += vcs_tag(input: 'src/base/commit.c.in', output: 'commit.c', fallback: 'unknown',
  command: ['git', '--git-dir=' + meson.project_source_root() / '.git', 'rev-parse', '--short', 'HEAD'])

src_include = include_directories('src')
core_dependencies = [threads, libm, xxhash, llhttp, pubsub_wire_dep] + libraries + sources_deps

# Symbols are hidden, so that ours and a shared library's of the same name never meet.
core_settings = {'include_directories': src_include, 'dependencies': core_dependencies, 'gnu_symbol_visibility': 'hidden'}

core_libraries = []
if get_option('hot_lto')
  core_libraries += static_library('nixie_cold', cold_sources,
    c_args: '-U_FORTIFY_SOURCE',
    override_options: ['optimization=0'],
    kwargs: core_settings)
  # The link-time optimizer runs once and writes an ordinary object, which the program and the tests share. Only gcc can do that.
  is_gcc = cc.get_id() == 'gcc'
  hot_library = static_library('nixie_hot', hot_sources,
    c_args: is_gcc ? ['-flto'] : [],
    pic: false,
    override_options: hot_options,
    kwargs: core_settings)
  warm_sources += custom_target(input: hot_library, output: 'hot.o',
    command: [cc.cmd_array(), '-r', '-nostdlib', is_gcc ? ['-flto=auto', '-flinker-output=nolto-rel'] : [], '-o', '@OUTPUT@',
      '-Wl,--whole-archive', '@INPUT@', '-Wl,--no-whole-archive'])
else
  warm_sources += hot_sources
endif
core_libraries += static_library('nixie_core', warm_sources, kwargs: core_settings)

program = executable('nixie', 'src/app/main.c',
  link_with: core_libraries,
  link_args: ['-Wl,--build-id', '-Wl,--wrap=__assert_fail'], # for the crash report; also in dist/static/link
  install: true,
  kwargs: core_settings)

subdir('man')
install_subdir('docs', install_dir: get_option('datadir') / 'doc/nixie', strip_directory: true)
install_data('CHANGELOG.md', install_dir: get_option('datadir') / 'doc/nixie')
alias_target('installed', program, man_pages)

# -- tests and benchmarks -----------------------------------------------------------------------------------

if not get_option('tests')
  subdir_done()
endif

nixie_core_dep = declare_dependency(
  link_with: core_libraries,
  include_directories: src_include,
  dependencies: core_dependencies)

tests_include = include_directories('tests')
# The simulated disk, and the simulated server on it: also for unit tests and fuzz targets.
sim_sources = files(
  'tests/sim/broker_compare.c',
  'tests/sim/broker_content.c',
  'tests/sim/broker_controls.c',
  'tests/sim/broker_death.c',
  'tests/sim/broker_do.c',
  'tests/sim/broker_letters.c',
  'tests/sim/broker_look.c',
  'tests/sim/broker_model.c',
  'tests/sim/broker_route.c',
  'tests/sim/broker_steps.c',
  'tests/sim/broker_unrouted.c',
  'tests/sim/broker_work.c',
  'tests/sim/broker_world.c',
  'tests/sim/compare.c',
  'tests/sim/compare_letters.c',
  'tests/sim/content.c',
  'tests/sim/content_policy.c',
  'tests/sim/controls.c',
  'tests/sim/controls_guards.c',
  'tests/sim/crash_io.c',
  'tests/sim/look.c',
  'tests/sim/model.c',
  'tests/sim/model_breaker.c',
  'tests/sim/model_cancel.c',
  'tests/sim/model_fail.c',
  'tests/sim/model_job_tick.c',
  'tests/sim/model_jobs.c',
  'tests/sim/model_groups.c',
  'tests/sim/model_letters.c',
  'tests/sim/model_limits.c',
  'tests/sim/model_order.c',
  'tests/sim/model_target.c',
  'tests/sim/model_tick.c',
  'tests/sim/model_turns.c',
  'tests/sim/ratio.c',
  'tests/sim/schedule_ledger.c',
  'tests/sim/steps.c',
  'tests/sim/steps_disk.c',
  'tests/sim/steps_hang.c',
  'tests/sim/steps_letters.c',
  'tests/sim/steps_queues.c',
  'tests/sim/world.c',
  'tests/sim/world_ops.c',
  'tests/sim/world_run.c',
)
sim_dep = declare_dependency(
  link_with: static_library('sim_world', sim_sources,
    include_directories: tests_include,
    dependencies: nixie_core_dep,
    gnu_symbol_visibility: 'hidden'),
  dependencies: nixie_core_dep)

if get_option('fuzz') or 'address' in get_option('b_sanitize')
  subdir('tests/fuzz')
endif
if get_option('fuzz')
  subdir_done()
endif
subdir('tests/unit')
subdir('tests/sim')
if sanitized
  subdir_done()
endif
subdir('bench')

# For tests/lib/preload.py. They replace functions of libc, so they are built without the project's flags.
preloads = []
foreach source : files('tests/crash/fail_fdatasync.c', 'tests/lib/bad_disk.c', 'tests/lib/hung_disk.c', 'tests/lib/slow_disk.c',
  'tests/lib/hung_resolver.c', 'tests/lib/fault.c', 'tests/lib/interrupt_step.c', 'tests/lib/no_hard_links.c',
  'tests/lib/cold_disk.c', 'tests/lib/count_inflate.c', 'tests/pubsub/hold_fdatasync.c')
  preloads += custom_target(input: source, output: '@BASENAME@.so', build_by_default: true,
    command: [cc.cmd_array(), '-shared', '-fPIC', '-o', '@OUTPUT@', '@INPUT@', '-ldl'])
endforeach

alias_target('test-programs', program, unit_program, sim_program, sim_cluster_program, preloads)
alias_target('bench-programs', program, bench_executables, preloads)
