// A broker on a copy of a data directory changes nothing in remote storage until an operator orders a takeover.

import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { verifyOffline } from '../../../broker/cli/admin/verify-offline.ts'
import { machineId } from '../../../broker/core/host/volume-id.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import { FileMetaStore } from '../../../loglets/metastore/file.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { freePort } from '../../harness/free-port.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { type Bucket, read, startBucket, write } from '../../support/broker/start/bucket.ts'
import { runCli } from '../../support/broker-process.ts'
import { until } from '../../support/until.ts'
import { SharedBackend } from '../cluster/shared-backend.ts'

const scene = useSnapshotFixture()
const pathOf = (name: string): string => join(scene.directory, name)
const start = (name: string, options = {}): Promise<RunningBroker> =>
  scene.broker({ data: pathOf(name), tierCacheBytes: 0, ...options })
const notOwner = { code: 'DATA_DIR_FOREIGN', hint: expect.stringContaining('log takeover') }

function copy(from: string, to: string): void {
  cpSync(pathOf(from), pathOf(to), { recursive: true, filter: path => !path.includes('LOCK') })
}

async function takeOver(name: string): Promise<void> {
  const { code, stderr } = await runCli(['log', 'takeover', '--data', pathOf(name)])
  expect(code, stderr).toBe(0)
}

/** A stopped broker `original` whose records are in a sealed segment in the bucket. */
async function withArchive(): Promise<Bucket> {
  const s3 = await startBucket()
  const original = await start('original')
  await write(original, 'a', 'b')
  await original.broker.sealLog()
  await original.broker.moveSegment(0, s3.spec)
  await original.close()
  s3.requests.length = 0
  return s3
}

/** Deletes all records and trims the log. */
async function deleteAll({ broker }: RunningBroker): Promise<void> {
  await broker.trimLog(broker.applied, true)
  expect(broker.describeLog().segments.map(({ index }) => index)).not.toContain(0)
}

const writesTo = ({ requests }: Bucket): readonly string[] =>
  requests.filter(({ method }) => method !== 'GET').map(({ method, key }) => `${method} ${key}`)

describe('a copy of a data directory', () => {
  const ofAnotherVolume = (): void => {
    renameSync(pathOf('original'), pathOf('drill'))
    const file = join(pathOf('drill'), 'origin.json')
    const origin = JSON.parse(readFileSync(file, 'utf8')) as object
    writeFileSync(file, JSON.stringify({ ...origin, volume: 'another', machine: 'another' }))
  }
  const withoutAnchor = (): void => {
    renameSync(pathOf('original'), pathOf('drill'))
    rmSync(join(pathOf('drill'), 'ORIGIN'))
  }
  const cp = (flags: string) => (): void =>
    void execFileSync('cp', [flags, pathOf('original'), pathOf('drill')])
  const ofRelease020 = (): void => {
    for (const name of ['ORIGIN', 'origin.json']) rmSync(join(pathOf('original'), name))
    copy('original', 'drill')
  }

  const copies: Record<string, () => void> = {
    'cp -R': cp('-R'),
    'cp -a': cp('-a'),
    'release 0.2.0': ofRelease020,
    'a snapshot whose ORIGIN was deleted': withoutAnchor,
    ...(process.platform === 'linux' && { 'hard links': cp('-al') }),
    ...(machineId() !== undefined && { 'a snapshot of another volume': ofAnotherVolume }),
  }

  it.each(Object.entries(copies))(
    'from %s reads the archive but never changes it, also after a restart',
    async (_, make) => {
      const s3 = await withArchive()
      make()
      await (await start('drill')).close()
      const drill = await start('drill')
      expect(await read(drill)).toEqual(['a', 'b'])
      expect(drill.broker.health()).toMatchObject({
        status: 'degraded',
        problems: [expect.stringMatching(/log takeover.*is a copy/)],
      })
      await expect(drill.broker.switchLog(s3.spec)).rejects.toMatchObject(notOwner)
      await deleteAll(drill)
      await drill.close()
      await (await start('drill')).close()
      expect(writesTo(s3)).toEqual([])
    },
  )

  it('does not resume work that the original left unfinished', async () => {
    const s3 = await withArchive()
    for (const key of s3.objects.keys()) if (key.includes('/m/1.')) s3.objects.delete(key)
    s3.objects.set('log/removed/000009-abcdef', Buffer.of())
    copy('original', 'drill')
    const drill = await start('drill', { tierTo: s3.spec, tierAfterMs: 1000 })
    expect(await read(drill)).toEqual(['a', 'b'])
    await drill.broker.moveSegment(0, 'file')
    await drill.close()
    expect(writesTo(s3)).toEqual([])
    expect(await read(await start('original'))).toEqual(['a', 'b'])
  })

  it.each(['has tierTo', 'was made during the first move'])(
    'of release 0.2.0 without remote segments stays a copy if it %s',
    async which => {
      const { spec } = await startBucket()
      await (await start('original')).close()
      ofRelease020()
      const { notes } = new FileMetaStore({ disk: nodeDisk(pathOf('drill')), dir: 'metastore' })
      if (which !== 'has tierTo') await notes.put({ id: '000000-abcdef', spec, expectedVersion: 0 })
      const drill = await start('drill', which === 'has tierTo' ? { tierTo: spec } : {})
      await expect(drill.broker.switchLog(spec)).rejects.toMatchObject(notOwner)
    },
  )

  it('is rejected if the active segment is remote, while the original keeps running', async () => {
    const s3 = await startBucket()
    const original = await start('original', { loglet: s3.spec })
    await write(original, 'a')
    copy('original', 'drill')
    s3.requests.length = 0
    await expect(start('drill')).rejects.toMatchObject(notOwner)
    expect(writesTo(s3)).toEqual([])
    await write(original, 'b')
    expect(await read(original)).toEqual(['a', 'b'])
  })

  it('of a node is rejected if the cluster has an external metastore', async () => {
    const { engines, registers } = new SharedBackend()
    const peers = [`n1=ws://127.0.0.1:${await freePort()}`]
    const cluster = { node: 'n1', peers, clusterSecret: 'a secret of thirty-two bytes at least' }
    const options = { ...cluster, engines, loglet: 'native', metastore: 'shared://meta' }
    await (await start('original', options)).close()
    copy('original', 'drill')
    const before = await registers.get('meta')?.read()
    await expect(start('drill', options)).rejects.toMatchObject(notOwner)
    expect(await registers.get('meta')?.read()).toEqual(before)
    await takeOver('drill')
    await write(await start('drill', options), 'a')
  })

  it('is not verified offline, since the archive is not in it', async () => {
    await withArchive()
    await expect(verifyOffline(pathOf('original'))).rejects.toThrow(/segment 0 is on s3:.*not in/)
  })

  it('without remote storage works as before', async () => {
    const original = await start('original')
    await write(original, 'a')
    await original.close()
    copy('original', 'drill')
    const drill = await start('drill')
    await write(drill, 'b')
    expect(await read(drill)).toEqual(['a', 'b'])
    expect(drill.broker.health().status).toBe('ok')
  })
})

describe('the original', () => {
  it.each([
    ['was renamed', () => renameSync(pathOf('original'), pathOf('next'))],
    [
      'is of release 0.2.0',
      () => {
        for (const name of ['ORIGIN', 'origin.json']) rmSync(join(pathOf('original'), name))
        renameSync(pathOf('original'), pathOf('next'))
      },
    ],
  ])('owns its archive if it %s', async (_, change) => {
    const s3 = await withArchive()
    change()
    const next = await start('next')
    expect(next.broker.health().status).toBe('ok')
    await next.broker.switchLog(s3.spec)
  })
})

describe('a takeover', () => {
  it('fences the original, which can take the archive back', async () => {
    const s3 = await withArchive()
    copy('original', 'restored')
    await takeOver('restored')
    const restored = await start('restored')
    expect(restored.broker.health().status).toBe('ok')
    await restored.broker.sealLog()
    await restored.broker.moveSegment(1, s3.spec)

    s3.requests.length = 0
    const original = await start('original')
    await until(() => original.broker.health().problems.some(text => text.includes('taken over')))
    await expect(original.broker.switchLog(s3.spec)).rejects.toMatchObject(notOwner)
    await original.close()
    expect(writesTo(s3)).toEqual([])

    await takeOver('original')
    const back = await start('original')
    s3.requests.length = 0
    await deleteAll(restored)
    expect(writesTo(s3)).toEqual([])
    expect(await read(back)).toEqual(['a', 'b'])
  })

  it('continues a remote log with all acknowledged records, and stops the original', async () => {
    const s3 = await startBucket()
    const failures: Error[] = []
    const onFatal = (error: Error): number => failures.push(error)
    const original = await start('original', { loglet: s3.spec, onFatal })
    await write(original, 'a')
    copy('original', 'restored')
    rmSync(join(pathOf('restored'), 'state'), { recursive: true })
    await write(original, 'b')
    await takeOver('restored')
    const restored = await start('restored')
    await expect(original.broker.sync()).rejects.toThrow()
    expect(failures).toMatchObject([{ code: 'DATA_DIR_FOREIGN' }])
    await write(restored, 'c')
    expect(await read(restored)).toEqual(['a', 'b', 'c'])
  })

  it('by an outdated copy is rejected and fences no broker', async () => {
    const s3 = await startBucket()
    const original = await start('original', { loglet: s3.spec })
    await write(original, 'a')
    copy('original', 'restored')
    await original.broker.sealLog()
    // As if the copy had been made during a move to a loglet that the original has installed since.
    const { id = '' } = original.broker.describeLog().segments[1] ?? {}
    const { notes } = new FileMetaStore({ disk: nodeDisk(pathOf('restored')), dir: 'metastore' })
    await notes.put({ id, spec: s3.spec, expectedVersion: 0 })
    await takeOver('restored')
    await expect(start('restored')).rejects.toThrow('was continued by another process')
    await write(original, 'b')
    expect(await read(original)).toEqual(['a', 'b'])
    await original.broker.sealLog()
  })

  it('is not inherited by a copy of the directory', async () => {
    const s3 = await withArchive()
    await takeOver('original')
    copy('original', 'drill')
    await deleteAll(await start('drill'))
    expect(writesTo(s3)).toEqual([])
  })
})
