// A release's mirror can be promoted, and its primary opens. write-mirror-fixture.ts wrote the fixtures.
//
// Areas: loglets/mirror, broker/core/engine/mirror

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { openDataDirectory } from '../../../broker/core/host/data-directory.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { readAll, send, storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'
import { untilMirrored } from '../../support/broker/start/mirrored.ts'
import { entriesOf } from './backend-dump.ts'
import { contentsOf } from './contents.ts'
import { type BucketFixture } from './fixture.ts'
import { afterDowntime } from './fixture-clock.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name =>
  existsSync(join(fixtures, name, 'mirror.json.gz')),
)
/** The records are as old as the fixture, so retention must not delete them. */
const settings = { logRetentionMs: -1, ...afterDowntime }

describe.each(formats)('the mirror of %s', format => {
  async function load() {
    const text = gunzipSync(readFileSync(join(fixtures, format, 'mirror.json.gz'))).toString()
    const { objects, contents } = JSON.parse(text) as BucketFixture
    const { s3, root, spec, start } = await storageBrokers()
    for (const [key, value] of entriesOf(objects)) s3.objects.set(key, value)
    const promote = (prefix?: string) =>
      start({ ...settings, storage: spec(prefix), promote: true })
    return { contents, s3, root, spec, start, promote }
  }

  it('is promoted without a gap at the address that its primary wrote to', async () => {
    const { contents, s3, promote } = await load()
    // The mock has another port each time.
    const stored = s3.objects.get('log/metastore')?.toString('latin1') ?? ''
    const moved = stored.replaceAll(/127\.0\.0\.1:\d+/g, new URL(s3.endpoint).host)
    const bytes = Buffer.from(moved, 'latin1')
    bytes.writeUInt32BE(crc32(bytes.subarray(4)))
    s3.objects.set('log/metastore', bytes)
    expect(await contentsOf((await promote()).url)).toEqual(contents)
  })

  if (format === 'format-17') {
    it('rejects another offsetJump before it changes anything', async () => {
      const { s3, start } = await load()
      await expect(start({ promote: true, offsetJump: 1000 })).rejects.toThrow('can only jump by')
      expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
    })
  }

  it('is promoted at another address with all its contents', async () => {
    const { contents, promote } = await load()
    const promoted = await promote()
    const { dumped, queues, ...found } = await contentsOf(promoted.url)
    // The end offsets have jumped.
    expect(contents).toMatchObject({ ...found, dumped: { groups: dumped.groups } })
    expect(found.records).toEqual(contents.records)
    expect(Object.keys(queues)).toEqual(Object.keys(contents.queues))
    expect(await promoted.broker.verifyLog()).toMatchObject({ ok: true })
  })

  it('is replaced by its primary', async () => {
    const { contents, s3, root, spec, start, promote } = await load()
    const data = join(root, 'primary')
    mkdirSync(data)
    execFileSync('tar', ['-xzf', join(fixtures, format, 'mirrored.tar.gz'), '-C', data])
    const directory = await openDataDirectory(data)
    directory.origin.claim(true)
    directory.release()
    // The mock has another port each time, so the stored address no longer works.
    const [, removeMirror = ''] =
      /"mirrorOf":{"id":"([^"]+)"/.exec(String(s3.objects.get('log/metastore'))) ?? []
    const primary = await start({ ...settings, storage: '', data, removeMirror })
    expect(await contentsOf(primary.url)).toEqual(contents)
    await primary.broker.changeMirror({ action: 'start', spec: spec('new'), acks: 'both' })
    await untilMirrored(primary)
    await send(primary, 'new')
    await primary.close()
    expect(await readAll(await promote('new'))).toEqual(['new'])
  })
})
