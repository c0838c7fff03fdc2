// Finds the keys of a JSON value that a function never reads. A schema does not read the keys that it strips.

import { type Fields, isPlainObject, type Path } from './paths.ts'

/** Calls `use` with a proxy of `json`. @returns the paths of the unread keys of the objects that it has read */
export function findUnreadKeys(json: unknown, use: (value: unknown) => void): readonly Path[] {
  const objects = new Map<object, { proxy: object; path: Path; read: Set<string | symbol> }>()
  const observe = (value: unknown, path: Path): unknown => {
    if (!Array.isArray(value) && !isPlainObject(value)) return value
    const known = objects.get(value)
    if (known !== undefined) return known.proxy
    const read = new Set<string | symbol>()
    const proxy = new Proxy(value as Fields, {
      get(target, key) {
        read.add(key)
        const child: unknown = Reflect.get(target, key)
        if (typeof key === 'symbol' || !Object.hasOwn(target, key)) return child
        return observe(child, [...path, Array.isArray(target) ? Number(key) : key])
      },
    })
    objects.set(value, { proxy, path, read })
    return proxy
  }
  use(observe(json, []))
  return [...objects].flatMap(([object, { path, read }]) =>
    Array.isArray(object)
      ? []
      : Object.keys(object).flatMap(key => (read.has(key) ? [] : [[...path, key]])),
  )
}
