// Limits on consumer group requests (docs/reference/limits.md).

/** Also applies to instance ids and transactional ids. */
export const memberIdLengthMax = 128
/** Member ids and instance ids of Kafka clients with `group.protocol=consumer`. */
export const kafkaIdLengthMax = 1024
/** Topics that a member subscribes to by name. */
export const topicsPerMemberMax = 1000
/** Partitions in one commit, release or reset. */
export const offsetsPerCommitMax = 10_000
/** Length of the metadata string of a committed offset. */
export const offsetMetadataLengthMax = 4096
/** Kafka's group.max.session.timeout.ms: the longest time that a disconnected member keeps its partitions. */
export const groupSessionTimeoutMsMax = 1_800_000
/** The longest time that a member may take to release a revoked partition. */
export const rebalanceTimeoutMsMax = 3_600_000
