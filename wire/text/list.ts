// Lists of names in messages.

/** Joins the first `max` items with commas and counts the rest: `a, b and 3 more`. */
export function formatList(items: readonly string[], max = 5): string {
  const rest = items.length - max
  return `${items.slice(0, max).join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`
}
