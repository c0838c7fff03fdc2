// A table's declared key is a typed value, while its rows are stored under text, which other clients may have spelled
// differently from SQL. A row keeps its spelling, so a lookup must find it.

import { spellingsOf } from '../../session/read/key-spellings.ts'
import { call } from '../parent.ts'
import type { TypedRelation } from '../relations.ts'

/** The other spellings of these keys that the table may have. */
export function otherSpellings(
  { name, key }: TypedRelation,
  keys: readonly string[],
  isForInsert = false,
): string[] {
  if (key === undefined || keys.length === 0 || spellingsOf(key.type) === undefined) return []
  return call('findSpellings', { relation: name, type: key.type, keys, isForInsert })
}
