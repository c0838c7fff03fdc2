// Values that the log's user stores with the chain, because it needs them before it can read the log.
//
// Each is a field of the stored chain, beside those of `Chain`. The log does not interpret it, and keeps it through
// each transition.

import { type Chain, ChainInvalidError } from './chain.ts'

export interface ChainAnnotation<T> {
  /** The name of the stored field, which `Chain` MUST NOT have. */
  readonly key: string
  /** Names the value in an error, such as `list of joining nodes`. */
  readonly description: string
  /** Checks a stored value, which may be any JSON. */
  readonly isValid: (value: T) => boolean
}

/** Undefined if the chain does not have it. @throws {ChainInvalidError} */
export function annotationOf<T>(chain: Chain, annotation: ChainAnnotation<T>): T | undefined {
  const value = Reflect.get(chain, annotation.key) as T | undefined
  if (value === undefined || annotation.isValid(value)) return value
  throw new ChainInvalidError(`the chain has an invalid ${annotation.description}`)
}

/** Undefined removes the annotation. The version is unchanged. */
export function withAnnotation<T>(
  chain: Chain,
  { key }: ChainAnnotation<T>,
  value: T | undefined,
): Chain {
  const annotated = { ...chain, [key]: value }
  if (value === undefined) Reflect.deleteProperty(annotated, key)
  return annotated
}

/** Removes the list, and adds `items` as the chain's last field unless there are none. The version is unchanged. */
export function replaceList<T>(
  chain: Chain,
  annotation: ChainAnnotation<readonly T[]>,
  items: readonly T[],
): Chain {
  const without = withAnnotation(chain, annotation, undefined)
  return items.length === 0 ? without : withAnnotation(without, annotation, items)
}
