// etcd faults: a leader that dies or hangs, a full database, missing permissions, certificate errors.

import { afterEach, describe, expect, it } from 'vitest'
import { StoreError } from '../../../loglets/block/block-store.ts'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import type { EtcdOptions } from '../../../loglets/etcd/client.ts'
import { EtcdMetaStore } from '../../../loglets/etcd/etcd-metastore.ts'
import { type EtcdStore, openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { EtcdServersOptions } from '../../harness/etcd.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type EtcdServers, startEtcd } from '../../support/backends/etcd-server.ts'
import { TestCa, writeCertificate } from '../../support/broker/core/security/certificates.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const program = backendProgram('etcd')
const open: { close(): Promise<void> }[] = []
const mebibyte = [Buffer.alloc(1 << 20, 'block')]
const text = (value: string): Uint8Array => new TextEncoder().encode(value)

afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close()
})

async function start(options?: EtcdServersOptions): Promise<EtcdServers> {
  const servers = await startEtcd((program as { path: string }).path, options)
  open.push(servers)
  return servers
}

/** `first` is the server that the store tries first. */
function storeOn(
  servers: EtcdServers,
  {
    path = 'log',
    first = 0,
    ...more
  }: Partial<EtcdOptions> & { path?: string; first?: number } = {},
): EtcdStore {
  const parsed = parseEtcdAddress(servers.address(path))
  const hosts = [...parsed.hosts.slice(first), ...parsed.hosts.slice(0, first)]
  const store = openEtcdStore({ address: { ...parsed, hosts }, clock: nodeClock, ...more })
  open.push(store)
  return store
}

/** Writes keys in sequence, retrying each until its outcome is known. Resolves with the outcomes. */
async function writeSteadily(
  store: EtcdStore,
  name: string,
  isOver: () => boolean,
): Promise<ReadonlyMap<string, boolean>> {
  const outcomes = new Map<string, boolean>()
  for (let i = 0; !isOver(); i++) {
    const key = String(i).padStart(6, '0')
    for (;;) {
      try {
        outcomes.set(key, await store.create(key, [text(`${name} ${key}`)]))
        break
      } catch (error) {
        if (!(error instanceof StoreError) || error.reason !== 'unreachable') throw error
        if (error.outcome === 'refused') continue
        // The outcome is unknown and the write may still arrive, so trust only what is stored.
        const found = await store.get(key).catch(() => undefined)
        if (found === undefined) continue
        outcomes.set(key, Buffer.from(found).toString() === `${name} ${key}`)
        break
      }
    }
  }
  return outcomes
}

describe.skipIf('skip' in program)('etcd on three servers', () => {
  it('has one winner in each of 50 races', async () => {
    const servers = await start({ servers: 3 })
    const stores = [0, 1, 2].map(first => storeOn(servers, { first }))
    for (let race = 0; race < 50; race++) {
      const made = await Promise.all(
        Array.from({ length: 8 }, (_, i) => {
          return (stores[i % 3] as EtcdStore).create(`race/${race}`, [text(String(i))])
        }),
      )
      expect(made.filter(Boolean)).toHaveLength(1)
      const found = (await stores[race % 3]?.get(`race/${race}`)) as Uint8Array
      expect(made[Number(Buffer.from(found).toString())]).toBe(true)
    }
    const registers = [0, 1, 2].map(() => {
      const address = parseEtcdAddress(servers.address('log'))
      const register = new EtcdMetaStore({ address, clock: nodeClock })
      open.push(register)
      return register
    })
    for (let version = 0; version < 10; version++) {
      const results = await Promise.all(
        registers.map((each, i) => each.write(text(`${i}`), version)),
      )
      expect(results.filter(({ ok }) => ok)).toHaveLength(1)
      const { value } = (await registers[0]?.read()) ?? {}
      expect(results[Number(Buffer.from(value ?? []).toString())]?.ok).toBe(true)
    }
  })

  it.each(['dies', 'hangs'] as const)('keeps its guarantees when its leader %s', async how => {
    const servers = await start({ servers: 3 })
    const leader = await servers.leader()
    const stores = [0, 1].map(i => storeOn(servers, { first: (leader + i) % 3 }))
    let isOver = false
    const writing = stores.map((store, i) => writeSteadily(store, `writer ${i}`, () => isOver))
    const watcher = storeOn(servers, { first: (leader + 2) % 3 })
    const reached = async (key: number): Promise<void> => {
      while ((await watcher.get(String(key).padStart(6, '0')).catch(() => {})) === undefined);
    }
    await reached(50)
    if (how === 'dies') await servers.kill(leader)
    else servers.pause(leader)
    const [last = '0'] = (await watcher.list('', { limit: 100_000 })).slice(-1)
    await reached(Number(last) + 100)
    if (how === 'dies') await servers.restart(leader)
    else servers.resume(leader)
    await reached(Number(last) + 200)
    isOver = true
    const outcomes = await Promise.all(writing)
    for (const key of await watcher.list('', { limit: 100_000 })) {
      const found = Buffer.from((await watcher.get(key)) as Uint8Array).toString()
      const owners = outcomes.flatMap((each, i) =>
        each.get(key) === true ? [`writer ${i} ${key}`] : [],
      )
      expect(owners).toEqual([found])
    }
  })
})

describe.skipIf('skip' in program)('etcd with a small quota', () => {
  it('rejects writes with a remedy that works', async () => {
    const servers = await start({ flags: ['--quota-backend-bytes=25165824'] })
    const store = storeOn(servers)
    const keys: string[] = []
    const fill = async (): Promise<void> => {
      while (keys.length < 200) {
        const key = `block/${keys.length}`
        await store.create(key, mebibyte)
        keys.push(key)
      }
    }
    await expect(fill()).rejects.toMatchObject({ reason: 'full', outcome: 'refused' })
    expect(await store.get(`block/${keys.length}`)).toBeUndefined()
    expect((await store.get(keys[0] as string))?.length).toBe(1 << 20)
    await expect(store.probe()).rejects.toMatchObject({ reason: 'full' })

    await store.remove(keys)
    const { header } = (await servers.call(0, 'kv/range', { key: 'AA==' })) as {
      header: { revision: string }
    }
    await servers.call(0, 'kv/compaction', { revision: header.revision, physical: true })
    await servers.call(0, 'maintenance/defragment')
    const { alarms } = (await servers.call(0, 'maintenance/alarm')) as { alarms: object[] }
    for (const alarm of alarms)
      await servers.call(0, 'maintenance/alarm', { ...alarm, action: 'DEACTIVATE' })
    await store.probe()
    expect(await store.create('again', mebibyte)).toBe(true)
  })
})

describe.skipIf('skip' in program)('etcd with users', () => {
  it('grants authenticated users access to their own path', async () => {
    const servers = await start()
    const prefix = { key: btoa('mine/'), range_end: btoa('mine0') }
    for (const [call, body] of [
      ['user/add', { name: 'root', password: 'r' }],
      ['role/add', { name: 'root' }],
      ['user/grant', { user: 'root', role: 'root' }],
      ['user/add', { name: 'log', password: 'secret' }],
      ['role/add', { name: 'log' }],
      ['role/grant', { name: 'log', perm: { permType: 'READWRITE', ...prefix } }],
      ['user/grant', { user: 'log', role: 'log' }],
      ['enable', {}],
    ] as const)
      await servers.call(0, `auth/${call}`, body)

    const auth = (): string => 'log:secret'
    const store = storeOn(servers, { path: 'mine', auth })
    await store.probe()
    expect(await store.create('a', mebibyte)).toBe(true)
    const denied = [
      storeOn(servers, { path: 'yours', auth }),
      storeOn(servers, { path: 'mine', auth: () => 'log:wrong' }),
      storeOn(servers, { path: 'mine' }),
    ]
    for (const each of denied)
      await expect(each.probe()).rejects.toMatchObject({ reason: 'denied', outcome: 'refused' })
    // A restart invalidates the tokens.
    await servers.restart(0)
    await servers.leader()
    expect(await store.create('b', mebibyte)).toBe(true)
  })
})

describe.skipIf('skip' in program)('etcd with certificates', () => {
  it('uses mutual TLS', async () => {
    const directory = temporaryDirectory()
    const [authority, anonymous] = [new TestCa('etcd'), new TestCa('stranger')]
    const files = writeCertificate(directory, 'server', authority.issue({ names: ['127.0.0.1'] }))
    const { certFile: caFile } = writeCertificate(directory, 'ca', {
      cert: authority.cert,
      key: '',
    })
    const servers = await start({ tls: { ...files, caFile } })
    const mine = { ...authority.issue({ names: ['broker'] }), ca: authority.cert }
    const store = storeOn(servers, { tls: () => mine })
    await store.probe()
    expect(await store.create('a', mebibyte)).toBe(true)

    const wrong = [
      { ...mine, ca: anonymous.cert },
      { ca: authority.cert },
      { ...anonymous.issue({ names: ['broker'] }), ca: authority.cert },
    ]
    for (const tls of wrong)
      await expect(storeOn(servers, { tls: () => tls }).probe()).rejects.toMatchObject({
        reason: 'denied',
        outcome: 'refused',
      })
    const { hosts, path } = parseEtcdAddress(servers.address('log'))
    const plain = openEtcdStore({ address: { hosts, path, options: {} }, clock: nodeClock })
    open.push(plain)
    await expect(plain.probe()).rejects.toThrow('tls=true')
  })
})
