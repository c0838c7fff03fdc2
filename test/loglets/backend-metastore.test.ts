// A cluster's metastore on a storage backend: compare-and-set, membership, and detection of a lost metastore.

import { beforeEach, describe, expect, it } from 'vitest'
import { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import {
  type MetaStore,
  MetaStoreCorruptError,
  MetaStoreUnavailableError,
} from '../../loglets/metastore/metastore.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { SimDisk } from '../simulation/sim-disk.ts'

const initialMembers = ['n1', 'n2']
const text = (s: string): Uint8Array => new TextEncoder().encode(s)
const said = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : new TextDecoder().decode(bytes)

let store: MetaStore

beforeEach(() => {
  store = new MemoryMetaStore()
})

function metaStoreOn(disk: Disk, on: MetaStore = store): BackendMetaStore {
  return new BackendMetaStore({
    store: on,
    name: 'engine://here',
    disk,
    dir: 'seen',
    clock: nodeClock,
    random: nodeRandom,
    initialMembers,
  })
}

describe('a cluster metastore on a storage backend', () => {
  it('stores the members with the value, each with its own version', async () => {
    const metaStore = metaStoreOn(new SimDisk())
    expect(await metaStore.known()).toEqual({ instance: 0, version: 0, members: initialMembers })
    const named = ['n1@d1', 'n2@d2']
    expect(await metaStore.changeMembers(initialMembers, named)).toEqual(named)
    expect(await metaStore.read()).toEqual({ value: undefined, version: 0 })
    expect(await metaStore.write(text('one'), 0)).toEqual({ ok: true, version: 1 })
    const other = metaStoreOn(new SimDisk())
    expect(said((await other.read()).value)).toBe('one')
    expect(other.members).toEqual(named)
    expect(other.birth).toBe(metaStore.birth)
    expect(await other.changeMembers(initialMembers, ['n3'])).toEqual(named)
    expect(await other.changeMembers(named, ['n2@d2'])).toEqual(['n2@d2'])
    expect(await metaStore.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
    expect(await metaStore.known()).toMatchObject({ instance: 4, version: 2, members: ['n2@d2'] })
  })

  it('imports a value from another metastore with its version', async () => {
    const metaStore = metaStoreOn(new SimDisk())
    expect(await metaStore.write(text('moved'), 0, 17)).toEqual({ ok: true, version: 17 })
    expect(await metaStore.write(text('late'), 0, 18)).toMatchObject({ ok: false, version: 17 })
    expect(await metaStore.write(text('next'), 17)).toEqual({ ok: true, version: 18 })
  })

  it('polls for changes, and reports why it cannot', async () => {
    let isDown = false
    const reached = <T>(work: () => Promise<T>): Promise<T> =>
      isDown ? Promise.reject(new MetaStoreUnavailableError('the backend is down')) : work()
    const metaStore = metaStoreOn(new SimDisk(), {
      read: () => reached(() => store.read()),
      write: (value, expected) => reached(() => store.write(value, expected)),
    })
    await metaStoreOn(new SimDisk()).write(text('one'), 0)
    await metaStore.refresh()
    expect(await metaStore.known()).toMatchObject({ version: 1 })
    expect(metaStore.trouble).toBeUndefined()
    isDown = true
    await expect(metaStore.read()).rejects.toThrow(MetaStoreUnavailableError)
    expect(metaStore.trouble).toBe('the backend is down')
    isDown = false
    await metaStore.read()
    expect(metaStore.trouble).toBeUndefined()
  })

  it.each([
    ['emptied', (): MetaStore => new MemoryMetaStore(), /went back from version 2 to 0/],
    ['set back', (): MetaStore => store, /went back from version 2 to 1/],
  ])('rejects a metastore that was %s, even after a restart', async (_, later, message) => {
    const disk = new SimDisk()
    const first = metaStoreOn(disk)
    await first.write(text('one'), 0)
    const { value } = await store.read()
    await first.write(text('two'), 1)
    store = new MemoryMetaStore()
    await store.write(value as Uint8Array, 0)
    disk.crash(() => 'none')
    const again = metaStoreOn(disk, later())
    await expect(again.read()).rejects.toThrow(message)
    await expect(again.write(text('new'), 0)).rejects.toThrow(MetaStoreCorruptError)
    expect(again.trouble).toMatch(message)
  })

  it('rejects the metastore of another cluster', async () => {
    const disk = new SimDisk()
    const ours = metaStoreOn(disk)
    for (const version of [0, 1, 2]) await ours.write(text('ours'), version)
    const theirs = new MemoryMetaStore()
    const other = metaStoreOn(new SimDisk(), theirs)
    await other.write(text('theirs'), 0)
    await expect(metaStoreOn(disk, theirs).read()).rejects.toMatchObject({ code: 'PEER_CLUSTER' })
    const foreign = new MemoryMetaStore()
    await foreign.write(text('{"format":1}'), 0)
    await expect(metaStoreOn(new SimDisk(), foreign).read()).rejects.toThrow(/choose another path/)
  })
})
