// Recognizes values that probably come from the clock, even after rounding to seconds, minutes or days.

const dayMs = 86_400_000

/** True for a Date, an ISO 8601 string, or Unix time in ms or seconds, that is within a day of now. */
export function isNearNow(value: unknown): boolean {
  const isIsoDate = typeof value === 'string' && /^\d{4}-\d\d-\d\d/.test(value)
  if (!isIsoDate && typeof value !== 'number' && !(value instanceof Date)) return false
  const time = isIsoDate ? Date.parse(value) : Number(value)
  return [time, time * 1000].some(ms => Math.abs(ms - Date.now()) <= dayMs)
}
