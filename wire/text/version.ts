// Compares release numbers.

/** Compares the major and minor numbers, as in `0.24.1`. False if `version` does not start with them. */
export function isVersionBefore(version: string, minimum: string): boolean {
  const [major = Number.NaN, minor = Number.NaN] = version.split('.').map(Number)
  const [majorMin = 0, minorMin = 0] = minimum.split('.').map(Number)
  return major < majorMin || (major === majorMin && minor < minorMin)
}
