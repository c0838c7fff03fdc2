// Small helpers for the values that callers pass.

/** Like `typeof`, except that null is not an object. */
export const typeName = (value: unknown): string => (value === null ? 'null' : typeof value)

/** A value's built-in class, such as `Map` or `Promise`. Unlike `instanceof`, this works across realms. */
export const classTag = (value: unknown): string =>
  Object.prototype.toString.call(value).slice('[object '.length, -1)
