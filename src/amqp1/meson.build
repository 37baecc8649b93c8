core_sources += files(
  'connection.c',
  'id_table.c',
  'link.c',
  'sent.c',
  'session.c',
)
