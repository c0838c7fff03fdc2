// The outcome of a write whose response is lost, late or an error, and failover between servers.

import { describe, expect, it } from 'vitest'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import { openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { FakeCluster, FakeEtcd, type Request } from '../../support/loglets/etcd/fake-etcd.ts'
import { until } from '../../support/until.ts'
import { ManualClock } from './manual-clock.ts'
import { bytes, keep, startFakes, storeOn, textOf } from './setup.ts'

const full = 'etcdserver: mvcc: database space exceeded'

describe('a write to etcd whose response is lost', () => {
  it('is found to have succeeded', async () => {
    const [fake] = (await startFakes(1)) as [FakeEtcd]
    const store = storeOn([fake])
    fake.writeFaults.push('lose-response')
    expect(await store.create('a', bytes('one'))).toBe(true)
    expect(fake.writes).toBe(1)
    expect(textOf(await store.get('a'))).toBe('one')
  })

  it('is found to have lost to another writer', async () => {
    const [fake] = (await startFakes(1)) as [FakeEtcd]
    const [store, other] = [storeOn([fake]), storeOn([fake])]
    await other.create('a', bytes('other'))
    fake.writeFaults.push('lose-response')
    expect(await store.create('a', bytes('one'))).toBe(false)
  })

  it('stays unknown while the key is absent, and is not resent', async () => {
    const [fake] = (await startFakes(1)) as [FakeEtcd]
    const store = storeOn([fake])
    fake.writeFaults.push('lose-request')
    await expect(store.create('a', bytes('one'))).rejects.toMatchObject({
      reason: 'unreachable',
      outcome: 'unknown',
      message: expect.stringContaining(fake.host),
    })
    expect(fake.writes).toBe(1)
  })

  it('is checked on another server', async () => {
    const fakes = (await startFakes(2)) as [FakeEtcd, FakeEtcd]
    const store = storeOn(fakes)
    fakes[0].writeFaults.push('lose-response')
    expect(await store.create('a', bytes('one'))).toBe(true)
    expect(fakes[1].requests).toHaveLength(1)
  })

  it('times out after a few seconds', async () => {
    const fakes = (await startFakes(2)) as [FakeEtcd, FakeEtcd]
    const clock = new ManualClock()
    const store = storeOn(fakes, { clock })
    fakes[0].writeFaults.push('hang')
    const created = store.create('a', bytes('one'))
    await until(() => fakes[0].writes === 1)
    clock.advance(10_000)
    await expect(created).rejects.toMatchObject({ reason: 'unreachable', outcome: 'unknown' })
    expect(await store.create('a', bytes('one'))).toBe(true)
    expect([fakes[0].writes, fakes[1].writes]).toEqual([1, 1])
  })

  it('does not overwrite a later write', async () => {
    const [fake] = (await startFakes(1)) as [FakeEtcd]
    const [store, other] = [storeOn([fake]), storeOn([fake])]
    fake.writeFaults.push('lose-request')
    await expect(store.create('a', bytes('two'))).rejects.toMatchObject({ outcome: 'unknown' })
    const late = fake.requests.findLast(({ operations }) => operations[0]?.type === 'put')
    await other.create('a', bytes('three'))
    fake.cluster.transact(late as Request)
    expect(textOf(await store.get('a'))).toBe('three')
  })
})

describe('a write that etcd rejects', () => {
  it('fails over if the server has no leader', async () => {
    const fakes = (await startFakes(2)) as [FakeEtcd, FakeEtcd]
    const store = storeOn(fakes)
    fakes[0].writeFaults.push({ code: 14, text: 'etcdserver: no leader' })
    expect(await store.create('a', bytes('one'))).toBe(true)
    expect([fakes[0].writes, fakes[1].writes]).toEqual([1, 1])
  })

  it('fails over if the connection is refused', async () => {
    const fakes = (await startFakes(2)) as [FakeEtcd, FakeEtcd]
    await fakes[0].close()
    const store = storeOn(fakes)
    expect(await store.create('a', bytes('one'))).toBe(true)
    expect(fakes[1].writes).toBe(1)
  })

  it('gives a remedy when the database is full, and reports whether it was applied anyway', async () => {
    const [fake] = (await startFakes(1)) as [FakeEtcd]
    const store = storeOn([fake])
    fake.writeFaults.push({ code: 8, text: full })
    await expect(store.create('a', bytes('one'))).rejects.toMatchObject({
      reason: 'full',
      outcome: 'refused',
      message: expect.stringMatching(/compact.*defrag.*disarm.*Kubernetes/),
    })
    fake.writeFaults.push({ code: 8, text: full, isCarriedOut: true })
    expect(await store.create('b', bytes('two'))).toBe(true)
  })

  it.each([
    [{ code: 7, text: 'etcdserver: permission denied' }, 'denied', /grant-permission/],
    [{ code: 3, text: 'etcdserver: user name is empty' }, 'denied', /authentication is required/],
    [{ code: 3, text: 'etcdserver: request is too large' }, 'unsupported', /max-request-bytes/],
  ] as const)('names the remedy: %j', async (fault, reason, message) => {
    const [fake] = (await startFakes(1)) as [FakeEtcd]
    fake.writeFaults.push(fault)
    const created = storeOn([fake]).create('a', bytes('one'))
    await expect(created).rejects.toMatchObject({
      reason,
      outcome: 'refused',
      message: expect.stringMatching(message),
    })
    await expect(created).rejects.toThrow(fake.host)
  })

  it('never reaches a server of another cluster', async () => {
    const [fake] = (await startFakes(1)) as [FakeEtcd]
    const foreign = keep(await FakeEtcd.start(new FakeCluster(0x42)))
    const store = storeOn([fake, foreign])
    await expect(store.probe()).rejects.toThrow('belongs to cluster 42')
    expect(await store.create('a', bytes('one'))).toBe(true)
    await fake.close()
    const refused = { reason: 'unsupported', outcome: 'refused' }
    await expect(store.get('a')).rejects.toMatchObject(refused)
    await expect(store.create('b', bytes('two'))).rejects.toMatchObject(refused)
    expect(foreign.writes).toBe(0)
  })
})

describe('authentication', () => {
  it('is shared by all calls, and repeated when the token becomes invalid', async () => {
    const fakes = await startFakes(1)
    const { cluster } = fakes[0] as FakeEtcd
    cluster.user = 'log:se:cret'
    const store = storeOn(fakes, { auth: () => 'log:se:cret' })
    await Promise.all(['a', 'b', 'c'].map(key => store.create(key, bytes(key))))
    expect(cluster.signIns).toBe(1)
    cluster.tokens.clear()
    expect(textOf(await store.get('a'))).toBe('a')
    expect(cluster.signIns).toBe(2)
  })

  it('is skipped if it is disabled on the cluster', async () => {
    const store = storeOn(await startFakes(1), { auth: () => 'log:secret' })
    expect(await store.create('a', bytes('one'))).toBe(true)
  })

  it('rereads the credentials after a rejection', async () => {
    const fakes = await startFakes(1)
    const { cluster } = fakes[0] as FakeEtcd
    cluster.user = 'log:new'
    let auth = 'log:old'
    const store = storeOn(fakes, { auth: () => auth })
    await expect(store.get('a')).rejects.toMatchObject({ reason: 'denied', outcome: 'refused' })
    auth = 'log:new'
    expect(await store.get('a')).toBeUndefined()
  })

  it('reports unreadable credentials', async () => {
    const auth = (): string => {
      throw new Error('ENOENT: etcd.txt')
    }
    const store = storeOn(await startFakes(1), { auth })
    await expect(store.probe()).rejects.toThrow('ENOENT: etcd.txt')
  })
})

describe('certificates', () => {
  it('that cannot be read fail the call, and not the process', async () => {
    const [{ host }] = (await startFakes(1)) as [FakeEtcd]
    const tls = (): never => {
      throw new Error('ENOENT: ca.pem')
    }
    const address = parseEtcdAddress(`${host}/log?tls=true`)
    const store = keep(openEtcdStore({ address, clock: nodeClock, tls }))
    const reads = Array.from({ length: 40 }, async () => {
      await expect(store.get('a')).rejects.toThrow('ENOENT: ca.pem')
    })
    await Promise.all(reads)
  })
})
