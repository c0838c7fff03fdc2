// Logs that a release stored on S3, etcd, ZooKeeper and with `sync=` open intact and accept appends.
// write-loglet-fixtures.ts wrote the fixtures.
//
// Areas: loglets

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { DirectoryOrigin } from '../../../broker/core/host/directory-origin.ts'
import type { StartBrokerOptions } from '../../../broker/index.ts'
import { decodeChain, encodeChain } from '../../../loglets/chain.ts'
import { FileMetaStore } from '../../../loglets/metastore/file.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { SimZooKeeper } from '../../simulation/sim-zookeeper.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { startBucket, write } from '../../support/broker/start/bucket.ts'
import { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { providerOn, realTime } from '../../support/loglets/zookeeper/sim-loglets.ts'
import { type BackendDump, entriesOf, loadZooKeeper } from './backend-dump.ts'
import { type Contents, contentsOf } from './contents.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name => existsSync(join(fixtures, name, 's3.tar.gz')))
const scene = useSnapshotFixture()

/** Each loads a dump into a new backend. `spec` is its address, if that differs from the fixture's. */
const backends: Readonly<
  Record<string, (dump: BackendDump) => Promise<{ spec?: string; options?: StartBrokerOptions }>>
> = {
  s3: async dump => {
    const s3 = await startBucket()
    for (const [key, value] of entriesOf(dump)) s3.objects.set(key, value)
    return { spec: s3.spec }
  },
  etcd: async dump => {
    const etcd = await FakeEtcd.start()
    scene.open.push(etcd)
    for (const [key, value] of entriesOf(dump)) etcd.cluster.operate({ type: 'put', key, value })
    return { spec: `etcd://${etcd.host}/log` }
  },
  zookeeper: async dump => {
    const ensemble = new SimZooKeeper({ time: realTime(), latencyMs: 0, lagMs: 0 })
    const session = ensemble.connect()
    await loadZooKeeper(session, dump)
    const provider = providerOn(ensemble)
    scene.open.push(session, provider)
    return { options: { engines: { loglets: [provider], registers: [] } } }
  },
  sync: async () => ({}),
}

async function pointChainAt(data: string, spec: string): Promise<void> {
  const metaStore = new FileMetaStore({ disk: nodeDisk(data), dir: 'metastore' })
  const { value = new Uint8Array(), version } = await metaStore.read()
  const segments = decodeChain(value).segments.map(segment => ({ ...segment, spec }))
  await metaStore.write(encodeChain({ version: version + 1, segments }), version)
}

describe.each(formats)('a log of %s', format => {
  it.each(Object.entries(backends))(
    'on %s opens intact and accepts appends',
    async (name, load) => {
      const { directory } = scene
      execFileSync('tar', ['-xzf', join(fixtures, format, `${name}.tar.gz`), '-C', directory])
      const json = (file: string): unknown =>
        JSON.parse(readFileSync(join(directory, file), 'utf8'))
      const expected = json('contents.json') as Contents
      const data = join(directory, 'data')
      const { spec, options } = await load(json('backend.json') as BackendDump)
      if (spec !== undefined) await pointChainAt(data, spec)
      const open = () => scene.broker({ data, logRetentionMs: -1, ...options })
      if (name !== 'sync') {
        // An unpacked directory is a copy.
        await expect(open()).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN' })
        new DirectoryOrigin(data).claim(false)
      }
      // Every entry is read again.
      rmSync(join(data, 'state'), { recursive: true })

      const first = await open()
      expect((await contentsOf(first.url)).records).toEqual(expected.records)
      expect(expected.records['orders']).toHaveLength(271)
      await write(first, 'new')
      const { damaged } = await first.broker.verifyLog()
      // The fixture with `sync=` opens as after a power cut, so it skips the positions that might have been acked.
      expect(damaged).toHaveLength(name === 'sync' ? 1 : 0)
      const then = await contentsOf(first.url)
      expect(then.records['orders']).toHaveLength(272)
      await first.close()
      expect(await contentsOf((await open()).url)).toEqual(then)
    },
  )
})
