// Logloom's batch format stores no times before 1970. Only Kafka's has them (docs/reference/records.md).

/** Kafka's value for a record without a timestamp. A copy of such a record gets the time of its write. */
export const noTimestamp = -1

export const earlyTimestampHint =
  "only Kafka's protocol can write such a timestamp: leave it out, and put the time in the value or a header"
