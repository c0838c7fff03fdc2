// Seals a loglet by writing a seal block at the first free key.
//
//   7 8 9   10 11 12 13        round 1 tries key 10, round 2 tries 11 to 14, and so on
//
// A busy writer keeps claiming the next keys, so each round tries four times as many keys in parallel. After a round,
// all of its keys exist. No free key is left before the seal, so no later append can precede it. Extra seal blocks
// after the first are void.

import { encodeSealBlock } from './format.ts'
import { blockKey, blockPrefix, parseBlockKey } from './keys.ts'
import type { WriterOptions } from './writer.ts'

export type SealContext = Pick<WriterOptions, 'id' | 'store' | 'blocks' | 'random'>

const keysPerRoundMax = 256
const listPageSize = 1000

export async function seal(context: SealContext): Promise<void> {
  const { id, store, blocks, random } = context
  await blocks.catchUp()
  let from = blocks.resumePoint.block
  for (let keys = 1; !blocks.sealed; keys = Math.min(4 * keys, keysPerRoundMax)) {
    const round = Array.from({ length: keys }, (_, i) =>
      store.create(blockKey(id, from + i), [encodeSealBlock(random.hex(8))]),
    )
    const created = await Promise.all(round)
    from += keys
    if (!created.includes(true)) continue
    await blocks.catchUp()
    // A process that was paused may have used keys that were trimmed long ago.
    from = blocks.resumePoint.block
  }
}

/** Writes a seal block after the last stored key, where a writer that is past a missing block runs into it. */
export async function sealAfterLastKey(context: Omit<SealContext, 'blocks'>): Promise<void> {
  const { id, store, random } = context
  let next = 0
  for (let after = blockPrefix(id); ; ) {
    const keys = await store.list(blockPrefix(id), { after, limit: listPageSize })
    for (const key of keys) next = Math.max(next, (parseBlockKey(key) ?? -1) + 1)
    if (keys.length < listPageSize) break
    after = keys.at(-1) as string
  }
  const bytes = [encodeSealBlock(random.hex(8))]
  // A busy writer keeps claiming the next keys.
  for (let step = 1; !(await store.create(blockKey(id, next), bytes)); step *= 2) next += step
}
