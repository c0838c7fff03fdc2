// The S3 adapter against a real MinIO server.

import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { StoreError } from '../../../loglets/block/block-store.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { parseS3Address } from '../../../loglets/s3/s3-address.ts'
import { openS3Store, type S3Store } from '../../../loglets/s3/s3-store.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type MinioServer, startMinio } from '../../support/backends/minio-server.ts'
import { TestCa } from '../../support/broker/core/security/certificates.ts'
import { noHedging } from '../../support/loglets/s3/fake-s3.ts'

const minio = backendProgram('minio')

describe.skipIf('skip' in minio)('an S3 store on MinIO', () => {
  let server: MinioServer
  const stores: S3Store[] = []

  beforeAll(async () => {
    if ('path' in minio) server = await startMinio(minio.path)
  })
  afterAll(async () => {
    await Promise.all(stores.map(store => store.close()))
    await server.close()
  })

  /**
   * Opens a store with a unique prefix. It does not hedge: a slow create would be sent twice, and its outcome is
   * unknown if one attempt is rejected while the other is pending (see loglets/s3/s3-store.test.ts).
   */
  function open(address = server.address(nodeRandom.hex(4))): S3Store {
    const store = openS3Store({
      address: parseS3Address(address),
      credentials: async () => server.credentials,
      clock: nodeClock,
      random: nodeRandom,
      hedger: noHedging,
    })
    stores.push(store)
    return store
  }

  it('passes its probe and leaves nothing behind', async () => {
    const store = open()
    await store.probe()
    expect(await store.list('', { limit: 10 })).toEqual([])
  })

  it('lets exactly one writer create a key', async () => {
    const store = open()
    const writers = Array.from({ length: 16 }, (_, i) => randomBytes(i * 300_000 + 1))
    const made = await Promise.all(writers.map(bytes => store.create('a/1', [bytes])))
    expect(made.filter(Boolean)).toHaveLength(1)
    const winner = writers[made.indexOf(true)]
    expect(Buffer.compare((await store.get('a/1')) as Uint8Array, winner as Uint8Array)).toBe(0)
  })

  it('always rejects creating an existing key, even for large objects', async () => {
    const store = open()
    const bytes = randomBytes(8 << 20)
    expect(await store.create('k', [bytes])).toBe(true)
    for (let i = 0; i < 20; i++) {
      const again = i % 2 === 0 ? bytes : bytes.subarray(0, 100)
      expect(await store.create('k', [again])).toBe(false)
    }
  })

  it('reads objects and ranges, clamped to the object size', async () => {
    const store = open()
    const bytes = randomBytes(100_000)
    await store.create('k', [bytes.subarray(0, 10), bytes.subarray(10)])
    const read = async (from: number, to: number): Promise<boolean> =>
      bytes.subarray(from, to).equals((await store.get('k', { from, to })) as Uint8Array)
    expect(await read(0, 10)).toBe(true)
    expect(await read(500, 501)).toBe(true)
    expect(await read(99_990, 200_000)).toBe(true)
    expect(await read(100_000, 100_010)).toBe(true)
    expect(await read(7, 7)).toBe(true)
    expect(bytes.equals((await store.get('k')) as Uint8Array)).toBe(true)
    expect(await store.get('absent')).toBeUndefined()
    expect(await store.get('absent', { from: 0, to: 5 })).toBeUndefined()
  })

  it('lists keys with any characters, and removes them together', async () => {
    const store = open()
    const keys = ['b/1', 'b/2', 'b/3', 'c/x y+z&<ä>']
    await Promise.all(keys.map(key => store.create(key, [])))
    expect(await store.list('', { limit: 2000 })).toEqual(keys)
    expect(await store.list('b/', { after: 'b/1', limit: 1 })).toEqual(['b/2'])
    await store.remove([...keys, 'absent'])
    expect(await store.list('', { limit: 10 })).toEqual([])
  })

  it('reports a bucket that does not exist', async () => {
    const store = open(`other/x?endpoint=${server.endpoint}`)
    await expect(store.probe()).rejects.toThrow('bucket other does not exist: create it')
  })

  it('reports the source of invalid credentials', async () => {
    const store = openS3Store({
      address: parseS3Address(server.address('x')),
      credentials: async () => ({ ...server.credentials, secretAccessKey: 'wrong' }),
      clock: nodeClock,
      random: nodeRandom,
    })
    stores.push(store)
    await expect(store.probe()).rejects.toThrow('the access key from the test was rejected')
  })

  it('recovers after the server was down', async () => {
    const store = open()
    await store.create('1', [Buffer.from('one')])
    await server.kill()
    try {
      // The outcome is unknown as long as the client reuses a connection whose close it has not noticed yet.
      await expect
        .poll(() => store.create('2', [Buffer.from('two')]).catch((error: unknown) => error))
        .toMatchObject({ reason: 'unreachable', outcome: 'refused' })
    } finally {
      await server.restart()
    }
    expect(await store.create('2', [Buffer.from('two')])).toBe(true)
    expect(Buffer.from((await store.get('1')) as Uint8Array).toString()).toBe('one')
  })

  it('reports an unknown outcome while the server hangs, and then recovers', async () => {
    const store = open()
    await store.create('1', [Buffer.from('one')])
    server.pause()
    const lost = await store.create('2', [Buffer.from('two')]).catch((error: unknown) => error)
    expect(lost).toBeInstanceOf(StoreError)
    expect(lost).toMatchObject({ outcome: 'unknown', reason: 'unreachable' })
    await server.resume()
    expect(await store.create('3', [Buffer.from('three')])).toBe(true)
  })
})

describe.skipIf('skip' in minio)('an S3 store on MinIO with TLS', () => {
  const authority = new TestCa()
  let server: MinioServer

  beforeAll(async () => {
    if ('path' in minio)
      server = await startMinio(minio.path, { tls: authority.issue({ names: ['127.0.0.1'] }) })
  })
  afterAll(() => server.close())

  const open = (address: string, ca?: string): S3Store =>
    openS3Store({
      address: parseS3Address(address),
      credentials: async () => server.credentials,
      clock: nodeClock,
      random: nodeRandom,
      ...(ca === undefined ? {} : { ca }),
    })

  it('writes and reads large and small objects', async () => {
    const store = open(server.address('x'), authority.cert)
    await store.probe()
    for (const length of [10, 5 << 20]) {
      const bytes = randomBytes(length)
      expect(await store.create(`${length}`, [bytes])).toBe(true)
      expect(await store.create(`${length}`, [bytes])).toBe(false)
      expect(bytes.equals((await store.get(`${length}`)) as Uint8Array)).toBe(true)
    }
    await store.close()
  })

  it('suggests a fix for an untrusted certificate and for a wrong scheme', async () => {
    const distrustful = open(server.address('x'))
    await expect(distrustful.probe()).rejects.toThrow('NODE_EXTRA_CA_CERTS')
    await distrustful.close()
    const plain = open(server.address('x').replace('https:', 'http:'))
    await expect(plain.probe()).rejects.toThrow('HTTPS')
    await plain.close()
  })
})
