pulsar_wire = custom_target('pulsar_wire',
  input: 'wire.proto',
  output: ['wire.pb-c.c', 'wire.pb-c.h'],
  command: [protoc, '--proto_path=@CURRENT_SOURCE_DIR@', '--c_out=@OUTDIR@', '@INPUT@'])

protobuf_c = dependency('libprotobuf-c')

sources_deps += [
  # Generated code is exempt from the project's warnings.
  declare_dependency(
    sources: pulsar_wire[1],
    link_with: static_library('pulsar_wire', pulsar_wire, dependencies: protobuf_c, c_args: '-w', gnu_symbol_visibility: 'hidden')),
]
