// The etcd BlockStore against a real server.

import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import { type EtcdStore, openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type EtcdServers, startEtcd } from '../../support/backends/etcd-server.ts'

const program = backendProgram('etcd')
const bytes = (text: string): readonly Uint8Array[] => [new TextEncoder().encode(text)]

describe.skipIf('skip' in program)('a store in etcd', () => {
  let servers: EtcdServers
  const stores: EtcdStore[] = []
  let paths = 0

  beforeAll(async () => {
    servers = await startEtcd((program as { path: string }).path)
  })
  afterAll(async () => {
    for (const store of stores) await store.close()
    await servers?.close()
  })

  function open(path = `test/${paths++}`): EtcdStore {
    const address = parseEtcdAddress(servers.address(path))
    const store = openEtcdStore({ address, clock: nodeClock })
    stores.push(store)
    return store
  }

  it('creates an object once', async () => {
    const store = open()
    expect(await store.create('a/1', bytes('one'))).toBe(true)
    expect(await store.create('a/1', bytes('two'))).toBe(false)
    expect(await store.get('a/1')).toEqual(Buffer.from('one'))
    expect(await store.get('a/2')).toBeUndefined()
  })

  it.each([0, 1, 1024, 1025, 256 << 10, 1 << 20, (1 << 20) + 1, 5 << 18, (5 << 18) + 1, 16 << 20])(
    'stores an object of %i bytes and reads ranges of it',
    async length => {
      const store = open()
      const whole = randomBytes(length)
      const cut = Math.floor(length / 3)
      expect(await store.create('big', [whole.subarray(0, cut), whole.subarray(cut)])).toBe(true)
      expect(await store.create('big', [whole])).toBe(false)
      const found = Buffer.from((await store.get('big')) ?? [])
      expect(found.equals(whole)).toBe(true)
      for (const [from, to] of [
        [0, 10],
        [cut, cut + 300_000],
        [length - 1, length + 5],
        [length, length + 1],
      ] as const) {
        const part = Buffer.from((await store.get('big', { from: Math.max(from, 0), to })) ?? [])
        expect(part.equals(whole.subarray(Math.max(from, 0), to))).toBe(true)
      }
      await store.remove(['big'])
      expect(await store.get('big')).toBeUndefined()
    },
  )

  it('passes its probe', async () => {
    const store = open()
    await store.probe()
    expect(await store.list('', { limit: 10 })).toEqual([])
  })
})
