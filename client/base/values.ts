// Small helpers for the values that callers pass.

/** Like `typeof`, except that null is not an object. */
export const typeName = (value: unknown): string => (value === null ? 'null' : typeof value)

/** A value's built-in class, such as `Map` or `Promise`. Unlike `instanceof`, this works across realms. */
export const classTag = (value: unknown): string =>
  Object.prototype.toString.call(value).slice('[object '.length, -1)

/** Also true for the dates of another realm, such as those that Node creates inside Jest. */
export const isDate = (value: unknown): value is Date => classTag(value) === 'Date'

/** A value for an error message. A string is quoted, so that it is not taken for a number. */
export const formatValue = (value: unknown): string =>
  typeof value === 'string' ? JSON.stringify(value) : String(value)
