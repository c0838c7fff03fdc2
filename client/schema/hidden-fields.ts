// Keeps the fields of a stored row that a schema strips on read, such as those that a newer version of a service adds.

import { findDifferences } from './differences.ts'
import { isPlainObject } from './paths.ts'

/**
 * `written` with the members of `stored` that `read` lacks. An array item gets them only if it is unchanged, because a
 * changed one may be another item. Returns `written` itself if there are none.
 * @param read what the schema has made of `stored`
 */
export function withHiddenFields(stored: unknown, read: unknown, written: unknown): unknown {
  if (Array.isArray(stored) && Array.isArray(read) && Array.isArray(written)) {
    const items = written.map((item: unknown, i) =>
      findDifferences(read[i], item).length === 0
        ? withHiddenFields(stored[i], read[i], item)
        : item,
    )
    return items.every((item, i) => item === written[i]) ? written : items
  }
  if (!isPlainObject(stored) || !isPlainObject(read) || !isPlainObject(written)) return written
  const changes = Object.entries(stored).flatMap(([key, value]) => {
    if (!Object.hasOwn(written, key)) return Object.hasOwn(read, key) ? [] : [[key, value] as const]
    const merged = withHiddenFields(value, read[key], written[key])
    return merged === written[key] ? [] : [[key, merged] as const]
  })
  return changes.length === 0 ? written : { ...written, ...Object.fromEntries(changes) }
}
