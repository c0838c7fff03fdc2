// Limits on share group requests (docs/reference/limits.md). The defaults are those of KIP-932.

/** Records in one shareFetch. */
export const shareRecordsPerFetchMax = 2000
/** Records that one request acknowledges. */
export const acksPerRequestMax = 10_000
/** Kafka's group.share.record.lock.duration.ms. */
export const recordLockDurationMsMax = 3_600_000
/** The longest redelivery delay for a released record. */
export const releaseDelayMsMax = 86_400_000
/** Deliveries before a record is dead-lettered or dropped (Kafka's group.share.delivery.count.limit). */
export const deliveryCountLimitMax = 100
/** Partitions in one shareFetch. */
export const partitionsPerShareFetchMax = 16
/** Partitions with records in one response to a Kafka consumer, if fewer do not have the records that it wants. */
export const partitionsPerKafkaShareFetchMax = 500
