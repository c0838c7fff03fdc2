// The memory that an engine keeps between statements is bounded.

import { expect, it } from 'vitest'
import { keyLengthMax, Memo } from '../../../../broker/applications/sql/duckdb/memo.ts'

it('computes a value once, even an undefined one, unless its key is absent or too long', async () => {
  const memo = new Memo<undefined>('test', () => 0)
  const computed: (number | undefined)[] = []
  for (const key of ['a', undefined, 'a'.repeat(keyLengthMax + 1)])
    for (let i = 0; i < 2; i++)
      await memo.getOrCompute(key, async () => void computed.push(key?.length))
  expect(computed).toEqual([1, undefined, undefined, keyLengthMax + 1, keyLengthMax + 1])
})

it('shares one budget among all memos, and keeps no value that would take most of it', () => {
  const memos = ['a', 'b'].map(name => new Memo<number>(name, bytes => bytes))
  const keys = Array.from({ length: 100 }, (_, i) => String(i))
  for (const memo of memos) for (const key of keys) memo.set(key, 1 << 20)
  const kept = memos.flatMap(memo => keys.filter(key => memo.get(key) !== undefined))
  expect(kept).toHaveLength(31)
  memos[0]?.set('large', 20 << 20)
  expect(memos[0]?.get('large')).toBeUndefined()
})
