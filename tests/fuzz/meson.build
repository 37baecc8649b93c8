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
  'damaged_log',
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
  'kafka_dialect',
  'letters',
  'management_publish',
  'mask',
  'node_state',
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
  'rules',
  'servers',
  'session',
  'settings_file',
  'source',
  'sqs_attributes',
  'sqs_export',
  'sqs_form',
  'sqs_handle',
  'sqs_signature',
  'sqs_source',
  'time',
  'topology_body',
]
# Further sources and libraries of a target, for those that have some.
fuzz_sources = {
  'amqp_session': sim_disk,
  'follow': sim_disk,
  'frames': sim_disk,
  'session': sim_world,
  'json': ['jansson_oracle.c'],
}
fuzz_dependencies = {
  'json': [dependency('jansson')],
}

foreach name : fuzz_targets
  if name.startswith('amqp_') and not get_option('amqp')
    continue
  endif
  executable('fuzz_' + name,
    ['fuzz_' + name + '.c'] + fuzz_sources.get(name, []),
    include_directories: tests_include,
    dependencies: [nixie_core_dep] + fuzz_dependencies.get(name, []),
    link_args: '-fsanitize=fuzzer',
    gnu_symbol_visibility: 'hidden')
endforeach
