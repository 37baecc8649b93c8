pubsub_wire = custom_target('pubsub_wire',
  input: 'pubsub.proto',
  output: ['pubsub.pb-c.c', 'pubsub.pb-c.h'],
  command: [protoc, '--proto_path=@CURRENT_SOURCE_DIR@', '--c_out=@OUTDIR@', '@INPUT@'])

# Generated code is exempt from the project's warnings.
pubsub_wire_dep = declare_dependency(
  sources: pubsub_wire[1],
  link_with: static_library('pubsub_wire', pubsub_wire,
    dependencies: dependency('libprotobuf-c'), c_args: '-w', gnu_symbol_visibility: 'hidden'))
