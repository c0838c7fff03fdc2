// Deep equality that reports where two values differ.
//
// It follows Node's `util.isDeepStrictEqual`, except that an undefined property equals a missing one, and that plain
// objects are equal whatever their realm. Private fields are compared only through `toJSON` and `toString`.

import { classTag } from '../base/values.ts'
import { childAt, isPlainObject, type Path } from './paths.ts'

/** The paths of the innermost parts that differ. It is empty if the values are equal. Cycles are allowed. */
export function findDifferences(expected: unknown, actual: unknown): readonly Path[] {
  const found: Path[] = []
  const path: (string | number)[] = []
  const ancestors: (readonly [unknown, unknown])[] = []
  const visitChild = (a: object, b: object, key: string | number): void => {
    path.push(key)
    visit(childAt(a, key), childAt(b, key))
    path.pop()
  }
  const visit = (a: unknown, b: unknown): void => {
    if (Object.is(a, b) || ancestors.some(([left, right]) => left === a && right === b)) return
    ancestors.push([a, b])
    if (Array.isArray(a) && Array.isArray(b) && a.length === b.length) {
      for (let i = 0; i < a.length; i++) visitChild(a, b, i)
    } else if (isPlainObject(a) && isPlainObject(b)) {
      for (const key of Object.keys(a)) visitChild(a, b, key)
      for (const key of Object.keys(b)) if (!Object.hasOwn(a, key)) visitChild(a, b, key)
    } else {
      const count = found.length
      const isSameClass = isInstance(a) && isInstance(b) && a.constructor === b.constructor
      if (isSameClass) visit(listContents(a), listContents(b))
      // A difference inside an instance is reported as one of the instance.
      if (!isSameClass || found.length > count) found.splice(count, found.length, [...path])
    }
    ancestors.pop()
  }
  visit(expected, actual)
  return found
}

function isInstance(value: unknown): value is object {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !isPlainObject(value)
  )
}

/** The observable state of a class instance. */
function listContents(instance: object): unknown {
  const tag = classTag(instance)
  if (tag === 'Date') return (instance as Date).getTime()
  if (tag === 'ArrayBuffer') return [...new Uint8Array(instance as ArrayBuffer)]
  if (ArrayBuffer.isView(instance)) {
    return [...new Uint8Array(instance.buffer, instance.byteOffset, instance.byteLength)]
  }
  const { toJSON, toString: toText } = instance as { toJSON?: unknown; toString?: unknown }
  const isCollection = tag === 'Map' || tag === 'Set'
  return [
    { ...instance },
    isCollection && [...(instance as Iterable<unknown>)],
    typeof toJSON === 'function' && toJSON.call(instance, ''),
    typeof toText === 'function' && toText.call(instance),
  ]
}
