// The rows of the transaction history against a plain list, with changes at each stage of a commit.

import { expect, test } from 'vitest'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { StoreOp } from '../../../../broker/core/state/store/store.ts'
import { newPartitions, type PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import {
  PartitionRows,
  type RowCodec,
} from '../../../../broker/core/state/transactions/partition-rows.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'

interface Row {
  readonly at: number
  readonly value: number
}

const codec: RowCodec<Row> = {
  prefix: 20,
  encode: ({ value }) => Uint8Array.of(value),
  decode: (at, bytes) => ({ at, value: bytes[0] as number }),
}

test('reads do not depend on how far a commit has got', async () => {
  const random = new FuzzRandom(1)
  const store = new MemoryStore()
  const rows = new PartitionRows(store, codec)
  const partition = newPartitions(1, 0, 1)[0] as PartitionState
  let expected: Row[] = []
  let end = 0
  const changeAndCheck = (): void => {
    for (let i = random.below(4); i > 0; i--)
      if (random.below(4) === 0) {
        const at = Math.max(0, end + 1 - random.below(12))
        rows.trim(partition, at)
        expected = expected.filter(row => row.at >= at)
      } else {
        end += random.below(3)
        const row = { at: end, value: random.below(256) }
        rows.put(partition, row)
        expected = [...expected.filter(({ at }) => at < end), row]
      }
    expect([...rows.from(partition, 0)]).toEqual(expected)
    expect([...rows.before(partition, end + 1)]).toEqual(expected.toReversed())
  }
  for (let round = 0; round < 300; round++) {
    changeAndCheck()
    const committed = expected
    const commit = rows.takeChanges()
    changeAndCheck()
    const ops: StoreOp[] = []
    runUnsliced(commit.encode(ops))
    await store.commit(ops)
    changeAndCheck()
    commit.done()
    expect([...new PartitionRows(store, codec).from(partition, 0)]).toEqual(committed)
  }
})
