// The etcd metastore keeps versions consecutive, even when responses are lost.

import { describe, expect, it } from 'vitest'
import { EtcdMetaStore } from '../../../loglets/etcd/etcd-metastore.ts'
import type { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { keep, optionsFor, startFakes, textOf } from './setup.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const registerOn = (fake: FakeEtcd): EtcdMetaStore =>
  keep(new EtcdMetaStore(optionsFor([fake.host])))

async function start(): Promise<FakeEtcd> {
  return (await startFakes(1))[0] as FakeEtcd
}

describe('the etcd metastore', () => {
  it('detects that a write succeeded although its response was lost', async () => {
    const fake = await start()
    const register = registerOn(fake)
    fake.writeFaults.push('lose-response')
    expect(await register.write(bytes('one'), 0)).toEqual({ ok: true, version: 1 })
    expect(fake.writes).toBe(1)
  })

  it('resends a write that has not arrived, and recognizes either attempt as its own', async () => {
    const fake = await start()
    const register = registerOn(fake)
    fake.writeFaults.push('lose-request')
    // The first attempt arrives late, just before the second.
    fake.before = transaction => {
      if (fake.writes === 2) fake.cluster.transact(transaction)
    }
    expect(await register.write(bytes('one'), 0)).toEqual({ ok: true, version: 1 })
    expect(await register.read()).toMatchObject({ version: 1 })
  })

  it('detects that another writer won', async () => {
    const fake = await start()
    const [register, other] = [registerOn(fake), registerOn(fake)]
    fake.writeFaults.push('lose-request')
    fake.before = async () => {
      fake.before = () => {}
      await other.write(bytes('other'), 0)
    }
    const result = await register.write(bytes('one'), 0)
    expect(result).toMatchObject({ ok: false, version: 1 })
    expect(textOf(result.ok ? undefined : result.value)).toBe('other')
  })

  it('reports an unknown outcome if the key was written again since', async () => {
    const fake = await start()
    const [register, other] = [registerOn(fake), registerOn(fake)]
    fake.writeFaults.push('lose-response')
    fake.before = async () => {
      if (!fake.cluster.entries.has('log/register')) return
      fake.before = () => {}
      await other.write(bytes('other'), 1)
    }
    await expect(register.write(bytes('one'), 0)).rejects.toMatchObject({
      code: 'METASTORE_UNAVAILABLE',
    })
  })

  it('does not touch a key in an unknown format', async () => {
    const fake = await start()
    const register = registerOn(fake)
    await register.write(bytes('one'), 0)
    fake.cluster.entries.set('log/register', {
      value: bytes('hello'),
      revision: 3,
      version: 2,
    })
    await expect(register.read()).rejects.toMatchObject({ code: 'METASTORE_CORRUPT' })
  })

  it('rejects a value that is too large for a request', async () => {
    const register = registerOn(await start())
    await expect(register.write(new Uint8Array(2_000_000), 0)).rejects.toThrow(RangeError)
  })
})
