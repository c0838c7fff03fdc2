// The rules for group names, which are Kafka's: any text that fits in a string of its protocol.

export const groupNameBytesMax = 32_767

/** Whether the text is well-formed Unicode of 1 to {@link groupNameBytesMax} bytes in UTF-8. */
export function isGroupName(name: string): boolean {
  if (name === '' || name.length > groupNameBytesMax || /\p{Surrogate}/u.test(name)) return false
  const alwaysFits = 3 * name.length <= groupNameBytesMax
  return alwaysFits || new TextEncoder().encode(name).length <= groupNameBytesMax
}

/** Whether releases before 0.7.0 accepted the name. */
export function isLegacyGroupName(name: string): boolean {
  return /^[\x21-\x7e]{1,249}$/.test(name)
}
