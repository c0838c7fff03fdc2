// Paths into nested arrays and plain objects. Updates return a copy, because the values belong to the application.

export type Path = readonly (string | number)[]

export type Fields = Readonly<Record<string | number, unknown>>

/** True for an object literal of any realm, and for an object without a prototype. */
export function isPlainObject(value: unknown): value is Fields {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return (
    prototype === Object.prototype ||
    prototype === null ||
    Object.getPrototypeOf(prototype) === null
  )
}

/** Formats a path as in `value.items[0].price`. */
export function formatPath(path: Path): string {
  return `value${path.map(key => (typeof key === 'number' ? `[${key}]` : `.${key}`)).join('')}`
}

/** An own property, or undefined if `parent` has none or is not an object. */
export function childAt(parent: unknown, key: string | number): unknown {
  const hasChild = typeof parent === 'object' && parent !== null && Object.hasOwn(parent, key)
  return hasChild ? (parent as Fields)[key] : undefined
}

export function valueAt(root: unknown, path: Path): unknown {
  return path.reduce(childAt, root)
}

/**
 * Replaces the values at `paths` with the results of `replace`, copying each parent once. A path that leads through
 * anything other than an array or a plain object is cut off there.
 */
export function replaceAt(
  root: unknown,
  paths: readonly Path[],
  replace: (path: Path) => unknown,
  at: Path = [],
): unknown {
  if (paths.length === 0) return root
  const isParent = Array.isArray(root) || isPlainObject(root)
  if (!isParent || paths.some(path => path.length === at.length)) return replace(at)
  const pathsByKey = new Map<string | number, Path[]>()
  for (const path of paths) {
    const key = path[at.length] as string | number
    const group = pathsByKey.get(key) ?? []
    pathsByKey.set(key, group)
    group.push(path)
  }
  const children = Array.from(
    pathsByKey,
    ([key, group]) => [key, replaceAt(childAt(root, key), group, replace, [...at, key])] as const,
  )
  const replaced = Object.fromEntries(children)
  return Array.isArray(root) ? Object.assign([...root], replaced) : { ...root, ...replaced }
}
