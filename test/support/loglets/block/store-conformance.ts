// The conformance suite for a BlockStore (`loglets/block/block-store.ts`) and for a loglet on top of it. Adapter tests
// run it against a real server.

import assert from 'node:assert/strict'
import { BlockLogletProvider, type OpenStore } from '../../../../loglets/block/block-provider.ts'
import { StoreError } from '../../../../loglets/block/block-store.ts'
import type { Sequencing } from '../../../../loglets/block/sequencing.ts'
import {
  type ConformanceApi,
  type LogletFixture,
  runLogletConformance,
} from '../../../../loglets/conformance/index.ts'
import type { Loglet } from '../../../../loglets/contract.ts'
import type { SplitEntry } from '../../../../loglets/pieces.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'

/**
 * Registers both suites under `name`. `open` opens a store under the prefix `root`, which is unique per test. Stores
 * with the same root share their objects.
 */
export function runStoreConformance(
  name: string,
  open: (root: string) => OpenStore | Promise<OpenStore>,
  api: ConformanceApi,
): void {
  runStoreRules(name, open, api)
  runLogletConformance(name, logletsOver(open), api)
}

const text = (value: string): Uint8Array => new TextEncoder().encode(value)
const freshRoot = (): string => `t${nodeRandom.hex(6)}`

function runStoreRules(
  name: string,
  open: (root: string) => OpenStore | Promise<OpenStore>,
  { describe, it }: ConformanceApi,
): void {
  const rule = (title: string, body: (store: OpenStore, other: OpenStore) => Promise<void>): void =>
    it(title, async () => {
      const root = freshRoot()
      const store = await open(root)
      const other = await open(root)
      try {
        await body(store, other)
      } finally {
        await Promise.all([store.close?.(), other.close?.()])
      }
    })

  describe(`${name} conforms to BlockStore`, () => {
    rule('lets exactly one client create a key', async (store, other) => {
      // A server that closes the connection when it rejects a request can lose its response.
      const outcomes = await Promise.all(
        Array.from({ length: 16 }, (_, i) =>
          (i % 2 === 0 ? store : other)
            .create('a/1', [text('by '), text(String(i))])
            .catch((error: unknown) => {
              if (error instanceof StoreError && error.outcome === 'unknown') return 'unknown'
              throw error
            }),
        ),
      )
      const stored = new TextDecoder().decode(await other.get('a/1'))
      const winner = outcomes.findIndex((_, i) => stored === `by ${i}`)
      assert.ok(winner >= 0, stored)
      assert.ok(outcomes.includes(false))
      for (const [i, outcome] of outcomes.entries())
        if (outcome !== 'unknown') assert.equal(outcome, i === winner)
      assert.equal(await store.create('a/1', [text('late')]), false)
    })

    rule('creates a removed key again', async (store, other) => {
      assert.equal(await store.create('a/1', [text('one')]), true)
      await other.remove(['a/1', 'a/2'])
      await other.remove(['a/1'])
      assert.equal(await store.get('a/1'), undefined)
      assert.equal(await store.create('a/1', [text('two')]), true)
    })

    rule('keeps objects of any size', async (store, other) => {
      for (const size of [0, 1, 100_000, store.blockBytes, 2 * store.blockBytes + 1]) {
        const bytes = Buffer.alloc(size, `${size} bytes.`)
        assert.equal(
          await store.create(`size/${size}`, [bytes.subarray(0, 1), bytes.subarray(1)]),
          true,
        )
        assert.ok(bytes.equals((await other.get(`size/${size}`)) as Uint8Array))
      }
    })

    rule('reads ranges', async (store, other) => {
      await store.create('a', [text('0123456789')])
      const ranges = [
        [0, 10, '0123456789'],
        [3, 4, '3'],
        [8, 20, '89'],
        [0, 37, '0123456789'],
      ] as const
      for (const [from, to, expected] of ranges)
        assert.deepEqual(plain(await other.get('a', { from, to })), text(expected))
      assert.equal(await other.get('b', { from: 0, to: 4 }), undefined)
    })

    rule('lists keys in order, in pages', async (store, other) => {
      const keys = Array.from({ length: 25 }, (_, i) => `a/b/${String(i * 7).padStart(16, '0')}`)
      await Promise.all([...keys, 'a/a', 'a/c', 'a/bb'].map(key => store.create(key, [text('x')])))
      assert.deepEqual(await other.list('a/b/', { limit: 1000 }), keys)
      assert.deepEqual(await other.list('a/b/', { limit: 10 }), keys.slice(0, 10))
      const after = keys[9] as string
      assert.deepEqual(await other.list('a/b/', { after, limit: 3 }), keys.slice(10, 13))
      assert.deepEqual(await other.list('a/b/', { after: `${after}5`, limit: 1 }), [keys[10]])
      assert.deepEqual(await other.list('none/', { limit: 10 }), [])
    })
  })
}

const plain = (bytes: Uint8Array | undefined): Uint8Array | undefined =>
  bytes === undefined ? undefined : Uint8Array.from(bytes)

/** Loglets under a fresh root. Each reopen uses a new provider, as after a restart, and calls `sequencing` for it. */
export function logletsOver(
  open: (root: string) => OpenStore | Promise<OpenStore>,
  sequencing?: () => Sequencing,
  split?: SplitEntry,
): LogletFixture {
  return async () => {
    const root = freshRoot()
    const stores: OpenStore[] = []
    const provider = async (): Promise<BlockLogletProvider<string>> => {
      const store = await open(root)
      stores.push(store)
      return new BlockLogletProvider({
        kind: 'block',
        scope: 'cluster',
        parse: address => address,
        open: () => withoutClose(store),
        clock: nodeClock,
        random: nodeRandom,
        split,
        ...(sequencing === undefined ? {} : { sequencing: sequencing() }),
      })
    }
    const params = { kind: 'block', options: {}, address: root, placement: 'n1' }
    const ids = new Map<Loglet, string>()
    const opened: Loglet[] = []
    const note = (id: string, loglet: Loglet): Loglet => {
      ids.set(loglet, id)
      opened.push(loglet)
      return loglet
    }
    const openNext = async (id: string): Promise<Loglet> =>
      note(id, await (await provider()).open(id, params))
    return {
      durable: true,
      create: async (id = `00000${opened.length}-abcdef`) => {
        const made = note(id, await (await provider()).create(id, params))
        return sequencing === undefined ? made : openNext(id)
      },
      reopen: loglet => openNext(ids.get(loglet) as string),
      openAnother: loglet => openNext(ids.get(loglet) as string),
      openAbsent: () => openNext('000099-abcdef'),
      cleanup: async () => {
        for (const loglet of opened) await loglet.close()
        for (const store of stores) await store.close?.()
      },
    }
  }
}

/** Prevents the provider from closing the store, which the test owns. */
function withoutClose(store: OpenStore): OpenStore {
  const { blockBytes, concurrency } = store
  return {
    blockBytes,
    concurrency,
    create: (key, bytes, signal) => store.create(key, bytes, signal),
    get: (key, range, signal) => store.get(key, range, signal),
    list: (prefix, options) => store.list(prefix, options),
    remove: keys => store.remove(keys),
  }
}
