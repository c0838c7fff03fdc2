// Combinations that found a bug involving more than one pair of rows, or that the quick suite should keep. They run
// regardless of the seed.

/** The names of a writer, a reader, a step, a kind of record and, if it is not plain, a kind of topic. */
export const regressions: readonly (readonly [string, string, string, string, string?])[] = [
  // Queues got batches in Kafka's format.
  ['Kafka lz4, committed transaction', 'dead letters of a queue', 'nothing', 'binary keys'],
  // Snapshots converted Kafka's batches, which lost what only that format has.
  ['Kafka snappy, no transaction', 'Kafka read_committed', 'snapshot and restore', 'null headers'],
  // The maximum timestamp that kafkajs declares is too low.
  ['kafkajs with gzip', 'search by time', 'nothing', 'timestamps decades apart'],
  // The record blocked the reader permanently.
  [
    'Kafka gzip, no transaction',
    'event stream',
    'nothing',
    'a record that fits only when compressed',
  ],
  [
    'Kafka zstd, no transaction',
    'dead letters of a group',
    'nothing',
    'a record that fits only when compressed',
  ],
  [
    'Kafka snappy, no transaction',
    'dead letters of a queue',
    'nothing',
    'a record that fits only when compressed',
  ],
  // Each dead letter repeated the warning.
  ['SDK', 'dead letters of a group', 'a power cut', 'text'],
]
