// The limits of one principal. The gateway enforces them.

export const quotaKinds = [
  'producerByteRate',
  'consumerByteRate',
  'requestRate',
  'connections',
  'inFlightBytes',
  'topics',
  'partitions',
] as const
export type QuotaKind = (typeof quotaKinds)[number]

/** Rates are per second; the other quotas limit concurrent use. An absent quota is unlimited. */
export type Quota = { readonly [K in QuotaKind]?: number }
