type Defined<T> = { [K in keyof T]?: Exclude<T[K], undefined> }

/** A copy without the undefined properties, which must not be sent. */
export function withoutUndefined<T extends object>(fields: T): Defined<T> {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== undefined),
  ) as Defined<T>
}
