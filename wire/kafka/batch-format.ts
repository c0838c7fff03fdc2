// Recognizes a stored Kafka batch. It is separate from kafka-batch.ts, which the SDK loads only when it finds one.

/** Indexed by Kafka's codec id. */
export const kafkaCodecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
export type KafkaCodec = (typeof kafkaCodecs)[number]

/** The format version in Logloom's header before a Kafka batch. */
export const kafkaVersion = 2

export function isKafkaBatch(stored: Uint8Array, from = 0): boolean {
  return stored[from] === 0xb1 && stored[from + 1] === kafkaVersion
}
