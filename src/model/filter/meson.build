core_sources += files(
  'filter.c',
  'filter_message.c',
  'filter_parse.c',
  'filter_queue.c',
  'filter_value.c',
  'prefilter.c',
)
