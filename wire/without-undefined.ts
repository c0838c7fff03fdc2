type Defined<T> = { [K in keyof T]?: Exclude<T[K], undefined> }

/** A copy without the undefined properties, which must not be sent. */
export function withoutUndefined<T extends object>(fields: T): Defined<T> {
  const copy: Partial<T> = {}
  for (const name of Object.keys(fields) as (keyof T)[]) {
    if (fields[name] !== undefined) copy[name] = fields[name]
  }
  return copy as Defined<T>
}
