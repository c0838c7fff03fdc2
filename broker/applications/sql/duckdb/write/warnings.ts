// The warnings of the running write. Many rows may have the same cause, which is reported with its first value.

/** By cause. */
export const writeWarnings = new Map<string, string>()

export function warnOnce(cause: string, warning: string): void {
  if (!writeWarnings.has(cause)) writeWarnings.set(cause, warning)
}
