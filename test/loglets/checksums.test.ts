// A flipped bit in remote storage never reaches a reader as data.

import { describe, expect, it } from 'vitest'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { pageBlocks } from '../../loglets/block/index-page.ts'
import { type Loglet, type LogletProvider, position } from '../../loglets/contract.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import {
  decodeEntry,
  encodeInline,
  encodeManifest,
  partBytes,
} from '../../loglets/zookeeper/layout.ts'
import { SimBlockStore } from '../simulation/sim-block-store.ts'
import { entryOf, id, inWorld, params } from '../support/loglets/zookeeper/sim-loglets.ts'
import { until } from '../support/until.ts'

/** The text of each entry, or the kind of gap at its position. */
async function readAll(loglet: Loglet): Promise<readonly string[]> {
  const { tail } = await loglet.checkTail()
  const found: string[] = []
  while (found.length < tail)
    for (const item of await loglet.readNext(position(found.length), tail, 1 << 20))
      if (item.kind === 'entry') found.push(Buffer.from(item.bytes).toString())
      else found.push(...Array.from({ length: item.to - item.from }, () => item.gap))
  return found
}

/** Flips each bit of `bytes`, one at a time, for the duration of `check`. */
async function withEachBitFlipped(bytes: Uint8Array, check: () => unknown): Promise<void> {
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    const flip = (): void => void (bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7)))
    flip()
    await check()
    flip()
  }
}

describe('blocks on S3 and etcd', () => {
  const blocks = { kind: 'blocks', options: {}, address: 'sim' }

  function providerOf(store: SimBlockStore): LogletProvider {
    const ports = { clock: nodeClock, random: nodeRandom }
    const open = (): SimBlockStore => store
    const options = { kind: 'blocks', scope: 'cluster', parse: String, open } as const
    return new BlockLogletProvider({ ...options, ...ports })
  }

  /** One block for each group of entries. */
  async function written(groups: readonly (readonly string[])[], isSealed: boolean) {
    const store = new SimBlockStore({ blockBytes: 4 << 20, parallel: 4 })
    const loglet = await providerOf(store).create(id, blocks)
    for (const group of groups)
      await Promise.all(group.map(text => loglet.append([Buffer.from(text)])))
    if (isSealed) await loglet.seal()
    await until(() => !isSealed || [...store.objects.keys()].some(key => key.includes('/m/1.')))
    await loglet.close()
    const read = async (): Promise<readonly string[]> => {
      const opened = await providerOf(store).open(id, blocks)
      try {
        return await readAll(opened)
      } finally {
        await opened.close()
      }
    }
    const objectsOf = (part: string): Uint8Array[] =>
      [...store.objects].flatMap(([key, bytes]) => (key.includes(part) ? [bytes] : []))
    return { store, read, objectsOf }
  }

  it.each([
    ['sealed', true],
    ['open', false],
  ])('report each flipped bit of a block in a loglet that is %s', async (_, isSealed) => {
    const { read, objectsOf } = await written([['a'], ['bb', 'cc'], ['d']], isSealed)
    const outcomes = new Set<string>()
    await withEachBitFlipped(objectsOf('/b/')[1] as Uint8Array, async () => {
      const outcome = await read().catch(({ message }: Error) => [/is corrupt/.exec(message)?.[0]])
      outcomes.add(outcome.join())
    })
    const lost = ['a,lost,lost,d', 'a,lost,cc,d', 'a,bb,lost,d']
    // Without an index, the end of the log cannot be found past a corrupt header.
    expect(outcomes).toEqual(new Set(isSealed ? lost : [...lost, 'is corrupt']))
  })

  it('tolerate a corrupt end of the index', async () => {
    const { read, objectsOf } = await written([['a'], ['bb', 'cc']], true)
    await withEachBitFlipped(objectsOf('/m/1.')[0] as Uint8Array, async () =>
      expect(await read()).toEqual(['a', 'bb', 'cc']),
    )
  })

  it('rebuild corrupt and unlisted index pages from the blocks', async () => {
    const texts = Array.from({ length: 2 * pageBlocks.value + 3 }, (_, i) => `entry ${i}`)
    const { store, read, objectsOf } = await written(
      texts.map(text => [text]),
      true,
    )
    expect(objectsOf('/i/')).toHaveLength(2)
    for (const page of objectsOf('/i/')) page[99] = (page[99] ?? 0) ^ 1
    expect(await read()).toEqual(texts)
    await store.remove([...store.objects.keys()].filter(key => key.includes('/i/')))
    expect(await read()).toEqual(texts)
  })

  /** Rewrites the block with this single entry as a release before 0.3.0 wrote it. */
  function removeChecksums({ objects }: SimBlockStore, text: string, cutBytes = 0): void {
    const [key, block] =
      [...objects].find(([, bytes]) => Buffer.from(bytes).includes(text)) ?? expect.unreachable()
    const table = Uint8Array.of(0, 0, 0, text.length)
    const old = Buffer.concat([
      Buffer.from('LLB1'),
      block.subarray(4, 37),
      table,
      Buffer.from(text),
    ])
    objects.set(key, old.subarray(0, old.length - cutBytes))
  }

  it('are read with and without checksums in one loglet', async () => {
    const { store, read } = await written([['first'], ['second'], ['third']], false)
    removeChecksums(store, 'first')
    expect(await read()).toEqual(['first', 'second', 'third'])
  })

  it('report a truncated block that has no checksums', async () => {
    const { store, read } = await written([['first'], ['second'], ['third']], false)
    removeChecksums(store, 'second', 1)
    expect(await read()).toEqual(['first', 'lost', 'third'])
  })

  it('are read again after a repair', async () => {
    const { store, objectsOf } = await written([['abc']], true)
    const key = [...store.objects.keys()].find(each => each.includes('/b/')) as string
    const intact = objectsOf('/b/')[0] as Uint8Array
    store.objects.set(key, Buffer.concat([intact.subarray(0, -1), Buffer.from('x')]))
    const loglet = await providerOf(store).open(id, blocks)
    expect(await readAll(loglet)).toEqual(['lost'])
    store.objects.set(key, intact)
    expect(await readAll(loglet)).toEqual(['abc'])
    await loglet.close()
  })
})

describe('entries on ZooKeeper', () => {
  const author = { writer: '0123456789abcdef', number: 7 }

  it.each([
    ['an entry', encodeInline(author, entryOf('a'), 16)],
    ['the manifest of an entry in parts', encodeManifest(author, entryOf('a'), 16)],
  ])('report each flipped bit of %s', async (_, data) => {
    expect(decodeEntry(data)).toMatchObject({ length: 16 })
    await withEachBitFlipped(data, () => expect(decodeEntry(data)).toBeUndefined())
  })

  it('report a corrupt part', () =>
    inWorld(1, async ({ ensemble, provider }) => {
      const loglet = await provider().create(id, params)
      await loglet.append(entryOf('large', 2 * partBytes))
      await loglet.append([Buffer.from('small')])
      const path = ensemble.paths.find(each => /\/p\/.*\.1$/.test(each)) as string
      await ensemble.connect().multi([{ type: 'set', path, data: Buffer.alloc(partBytes) }])
      expect(await readAll(loglet)).toEqual(['lost', 'small'])
      await loglet.close()
    }))
})
