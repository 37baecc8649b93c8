# One target a grammar: NAME here is fuzz_NAME.c, with the corpus in corpus/NAME/.
fuzz_targets = [
  'amqp1_codec',
  'amqp1_session',
  'amqp_content',
  'amqp_frame',
  'amqp_session',
  'amqp_source',
  'amqp_table',
  'attribute_filter',
  'avro',
  'body',
  'checkpoint',
  'credentials',
  'cron',
  'damaged_log',
  'diagnoses',
  'dialect',
  'differences',
  'envelope',
  'export_cursor',
  'filter',
  'fingerprint',
  'follow',
  'forwarded',
  'frames',
  'grpc_session',
  'grpc_wire',
  'guard_journal',
  'history',
  'jobs_body',
  'json',
  'json_edit',
  'json_schema',
  'kafka_original',
  'letters',
  'log_identity',
  'management_publish',
  'mask',
  'node_state',
  'otlp',
  'outbox',
  'patch',
  'php',
  'policy',
  'postmark',
  'properties',
  'push',
  'protobuf',
  'pubsub_resource',
  'pubsub_source',
  'pubsub_request',
  'pulsar',
  'request',
  'retry_key',
  'rules',
  'servers',
  'stacktrace',
  'servicebus_source',
  'servicebus_admin',
  'servicebus_config',
  'servicebus_management',
  'session',
  'settings_file',
  'source',
  'sql',
  'sqs_attributes',
  'sqs_export',
  'sqs_form',
  'sqs_handle',
  'sqs_signature',
  'sqs_source',
  'time',
  'token_exchange',
  'topology_body',
]
# Further sources and libraries of a target, for those that have some.
fuzz_sources = {
  'amqp_session': ['amqp_conn.c', 'no_refusals.c'],
  'grpc_session': ['no_refusals.c'],
  'json': ['jansson_oracle.c'],
}
fuzz_dependencies = {
  'json': [dependency('jansson')],
}

# The targets' main(): libFuzzer's, or one that only replays the corpus.
if get_option('fuzz')
  fuzz_main = declare_dependency(link_args: '-fsanitize=fuzzer')
else
  # lld links the many targets in a quarter of the time.
  fuzz_main = declare_dependency(
    link_with: static_library('replay', 'replay.c'),
    link_args: cc.get_supported_link_arguments('-fuse-ld=lld'))
endif

fuzz_programs = []
foreach name : fuzz_targets
  if name.startswith('amqp_') and not get_option('amqp')
    continue
  endif
  fuzz_programs += executable('fuzz_' + name,
    ['fuzz_' + name + '.c'] + fuzz_sources.get(name, []),
    include_directories: tests_include,
    dependencies: [sim_dep, fuzz_main] + fuzz_dependencies.get(name, []),
    gnu_symbol_visibility: 'hidden')
endforeach
alias_target('fuzz-targets', fuzz_programs)
