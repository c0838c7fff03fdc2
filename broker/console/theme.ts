// The colors of console.css for canvas, which does not support `light-dark()`.

const darkScheme = matchMedia('(prefers-color-scheme: dark)')
const colors = new Map<string, string>()

/** Resolves a custom property, such as `--accent`, for the current color scheme. */
export function colorOf(property: string): string {
  const key = `${property} ${darkScheme.matches}`
  const known = colors.get(key)
  if (known !== undefined) return known
  const probe = document.createElement('span')
  probe.style.color = `var(${property})`
  document.body.append(probe)
  const { color } = getComputedStyle(probe)
  probe.remove()
  colors.set(key, color)
  return color
}
