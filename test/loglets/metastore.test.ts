// The metastore: compare-and-set, durability, and detection of corruption (architecture.md 4.3).

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { said, testMetaStoreContract, text } from '../support/loglets/metastore-contract.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { type PaxosNode, paxosNodes } from './paxos-nodes.ts'

let dir: string
beforeEach(() => {
  dir = temporaryDirectory()
})

const fileStore = (disk: Disk = nodeDisk(dir)): FileMetaStore =>
  new FileMetaStore({ disk, dir: 'a/metastore' })

/** The Paxos metastore of a cluster of that size, as its first node uses it. */
function paxosStore(nodes: number): MetaStore {
  return (paxosNodes(nodes)[0] as PaxosNode).store
}

/** A cluster metastore on a storage backend. */
function backendStore(): MetaStore {
  const store = new MemoryMetaStore()
  return new BackendMetaStore({
    store,
    notes: store.notes,
    name: 'engine://here',
    disk: nodeDisk(dir),
    dir: 'engine',
    clock: nodeClock,
    random: nodeRandom,
    initialMembers: ['n1'],
  })
}

describe.each([
  ['file', (): MetaStore => fileStore()],
  ['memory', (): MetaStore => new MemoryMetaStore()],
  ['engine', (): MetaStore => backendStore()],
  ['paxos (one node)', (): MetaStore => paxosStore(1)],
  ['paxos (three nodes)', (): MetaStore => paxosStore(3)],
  ['paxos (five nodes)', (): MetaStore => paxosStore(5)],
])('the %s metastore', (_, make) => {
  testMetaStoreContract(make)

  it('keeps notes by id', async () => {
    const { notes } = make()
    await notes?.put({ id: 'a', spec: 'file', expectedIndex: 1 })
    await notes?.put({ id: 'b', spec: 'file', expectedVersion: 2 })
    await notes?.put({ id: 'a', spec: 'file', expectedIndex: 5 })
    expect(await notes?.list()).toEqual([
      { id: 'a', spec: 'file', expectedIndex: 5 },
      { id: 'b', spec: 'file', expectedVersion: 2 },
    ])
    await notes?.delete('a')
    await notes?.delete('a')
    expect((await notes?.list())?.map(n => n.id)).toEqual(['b'])
  })
})

describe('the file metastore', () => {
  it('has everything after reopening', async () => {
    const store = fileStore()
    await store.write(text('one'), 0)
    await store.write(text('two'), 1)
    await store.notes.put({ id: 'a', spec: 'file' })
    const again = fileStore()
    const { value, version } = await again.read()
    expect([said(value), version]).toEqual(['two', 2])
    expect(await again.notes.list()).toEqual([{ id: 'a', spec: 'file' }])
  })

  it('ignores what a crash left of an unfinished write', async () => {
    await fileStore().write(text('one'), 0)
    await writeFile(join(dir, 'a/metastore/register.new'), 'torn')
    const store = fileStore()
    expect(said((await store.read()).value)).toBe('one')
    expect(await store.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
  })

  it('rejects a file with any byte changed or missing, and does not overwrite it', async () => {
    await fileStore().write(text('value'), 0)
    const path = join(dir, 'a/metastore/register')
    const good = await readFile(path)
    const corrupt = [
      ...Array.from(good, (_, i) => {
        const copy = Buffer.from(good)
        copy[i] = (copy[i] as number) ^ 1
        return copy
      }),
      ...Array.from({ length: good.length }, (_, i) => good.subarray(0, i)),
      Buffer.concat([good, Buffer.from([0])]),
    ]
    for (const bytes of corrupt) {
      await writeFile(path, bytes)
      const store = fileStore()
      await expect(store.read()).rejects.toMatchObject({ code: 'METASTORE_CORRUPT' })
      await expect(store.write(text('x'), 0)).rejects.toMatchObject({ code: 'METASTORE_CORRUPT' })
      expect(await readFile(path)).toEqual(bytes)
    }
  })

  it('does not mistake an unreadable file for a missing one', async () => {
    await fileStore().write(text('value'), 0)
    const disk = nodeDisk(dir)
    const denied: Disk = {
      ...disk,
      exists: () => Promise.resolve(false),
      open: () => Promise.reject(Object.assign(new Error('denied'), { code: 'EACCES' })),
    }
    await expect(fileStore(denied).read()).rejects.toThrow('denied')
  })

  it('syncs the content before the rename, and the directory before it responds', async () => {
    const real = nodeDisk(dir)
    const calls: string[] = []
    const disk: Disk = {
      ...real,
      open: async (path, options) => {
        const file = await real.open(path, options)
        return {
          read: (at, length) => file.read(at, length),
          truncate: length => file.truncate(length),
          size: () => file.size(),
          close: () => file.close(),
          write: async (buffers, at) => {
            await file.write(buffers, at)
            calls.push('written')
          },
          datasync: async () => {
            await file.datasync()
            calls.push('synced')
          },
        }
      },
      rename: async (from, to) => {
        calls.push('renaming')
        await real.rename(from, to)
        calls.push('renamed')
      },
      syncDir: async path => {
        await real.syncDir(path)
        calls.push(`synced ${path}`)
      },
    }
    const store = fileStore(disk)
    await store.read()
    calls.length = 0
    await store.write(text('one'), 0)
    expect(calls).toEqual(['written', 'synced', 'renaming', 'renamed', 'synced a/metastore'])
  })

  it('reports an unknown outcome when a sync fails, and syncs again before trusting the file', async () => {
    const disk = nodeDisk(dir)
    const calls: string[] = []
    let failing = false
    const flaky: Disk = {
      ...disk,
      syncDir: path => {
        calls.push(path)
        return failing ? Promise.reject(new Error('EIO')) : disk.syncDir(path)
      },
    }
    const store = fileStore(flaky)
    await store.write(text('one'), 0)
    failing = true
    await expect(store.write(text('two'), 1)).rejects.toThrow('EIO')
    await expect(store.read()).rejects.toThrow('EIO')
    failing = false
    calls.length = 0
    const { version } = await store.read()
    expect([1, 2]).toContain(version)
    expect(calls).toContain('a/metastore')
  })
})
