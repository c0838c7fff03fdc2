// Values that a codec returns at once or through a promise. Synchronous codecs must not pay for a promise.

export type MaybePromise<T> = T | Promise<T>

/** `instanceof` is false for a promise of another realm, such as that of `fetch` in Jest or the edge runtime. */
export function isPromise(value: unknown): value is Promise<unknown> {
  return typeof (value as Partial<Promise<unknown>> | null | undefined)?.then === 'function'
}

/** Like `then`, but synchronous if the value is no promise. */
export function mapValue<T, R>(value: T | PromiseLike<T>, map: (value: T) => R): MaybePromise<R> {
  return isPromise(value) ? Promise.resolve(value as Promise<T>).then(map) : map(value as T)
}

/** Like `Promise.all`, but synchronous if none of the values is a promise. */
export function allValues<T>(values: readonly MaybePromise<T>[]): MaybePromise<readonly T[]> {
  return values.some(isPromise) ? Promise.all(values) : (values as readonly T[])
}

/** Prevents an unhandled rejection, for a promise that is awaited later, or not at all after another error. */
export function awaitedLater<T>(value: T): T {
  if (value instanceof Promise) value.catch(() => {})
  return value
}
