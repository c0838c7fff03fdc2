// Plain text tables: columns are padded to their widest cell, numbers are right-aligned, no colors.

import { printableLine } from './printable.ts'

export type Cell = string | number | null

/**
 * Formats a header and rows, with a trailing newline. null is shown as `-`. Columns from `firstNumericColumn` on are
 * right-aligned even if they are empty.
 */
export function formatTable(
  header: readonly string[],
  rows: readonly (readonly Cell[])[],
  firstNumericColumn = header.length,
): string {
  const widths = header.map((title, i) =>
    Math.max(title.length, ...rows.map(row => text(row[i] ?? null).length)),
  )
  const isRightAligned = header.map(
    (_, i) => i >= firstNumericColumn || rows.some(row => typeof row[i] === 'number'),
  )
  const line = (cells: readonly Cell[]): string => {
    const padded = cells.map((cell, i) => {
      const width = widths[i] ?? 0
      return isRightAligned[i] ? text(cell).padStart(width) : text(cell).padEnd(width)
    })
    return padded.join('  ').trimEnd()
  }
  return `${[header, ...rows].map(line).join('\n')}\n`
}

/** `NAME  value` lines. */
export function formatFields(fields: Readonly<Record<string, Cell>>): string {
  const width = Math.max(...Object.keys(fields).map(name => name.length))
  const lines = Object.entries(fields).map(([name, value]) => {
    return `${name.padEnd(width)}  ${text(value)}`.trimEnd()
  })
  return `${lines.join('\n')}\n`
}

function text(cell: Cell): string {
  return cell === null ? '-' : printableLine(String(cell))
}
