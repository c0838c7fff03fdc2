// The times that follow from `logEraseIntervalMs`, for records that wait in a hidden or an internal topic
// (docs/operate/erase.md).

const graceMsMin = 5000
const graceMsMax = 86_400_000
const abandonedMsMax = 600_000
const renewalsUntilAbandoned = 4

/** How long such records may wait for their client before they are deleted. Infinity without a deadline. */
export function erasureGraceMs(eraseIntervalMs: number): number {
  if (eraseIntervalMs < 0) return Infinity
  return Math.min(Math.max(eraseIntervalMs / 2, graceMsMin), graceMsMax)
}

/** A restore or an import counts as abandoned after this time without a request. */
export const abandonedAfterMs = (eraseIntervalMs: number): number =>
  Math.min(erasureGraceMs(eraseIntervalMs) / 2, abandonedMsMax)

/** How often the client of a restore or an import renews it. */
export const restoreRenewalMs = (eraseIntervalMs: number): number =>
  Math.floor(abandonedAfterMs(eraseIntervalMs) / renewalsUntilAbandoned)

export const restoreRenewalMsDefault = restoreRenewalMs(-1)
