// The colors of console.css for canvas, which does not support `light-dark()`.

import { getOrInsert } from '../../wire/get-or-insert.ts'

const darkScheme = matchMedia('(prefers-color-scheme: dark)')
const colors = new Map<string, string>()

/** Resolves a custom property, such as `--accent`, for the current color scheme. */
export function colorOf(property: string): string {
  return getOrInsert(colors, `${property} ${darkScheme.matches}`, () => {
    const probe = document.createElement('span')
    probe.style.color = `var(${property})`
    document.body.append(probe)
    const { color } = getComputedStyle(probe)
    probe.remove()
    return color
  })
}
