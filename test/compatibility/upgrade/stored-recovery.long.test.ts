// What a release stored after a drain and after an accepted loss opens intact. write-recovery-fixtures.ts wrote the
// fixtures.
//
// Areas: broker/core/state, broker/start

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { storageBrokers, withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { readStoredChain } from '../../support/broker/cluster/stored-chain.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type BackendDump, entriesOf } from './backend-dump.ts'
import { contentsOf } from './contents.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name =>
  existsSync(join(fixtures, name, 'drained.tar.gz')),
)

describe.each(formats)('data of %s', format => {
  it.each(['with', 'without'])('replays backfill files %s their gap index', mode =>
    withDirectory(async root => {
      execFileSync('tar', ['-xzf', join(fixtures, format, 'drained.tar.gz'), '-C', root])
      const data = join(root, 'data')
      const files = readdirSync(data, { recursive: true, encoding: 'utf8' })
      const indexes = files.filter(file => file.endsWith('gaps.json'))
      expect(files).toContainEqual(expect.stringMatching(/\.backfill$/))
      expect(indexes).not.toEqual([])
      if (mode === 'without') for (const file of indexes) rmSync(join(data, file))
      rmSync(join(data, 'state'), { recursive: true })
      await using node = await startBroker({
        data,
        port: 0,
        node: 'n2',
        peers: [`n2=ws://127.0.0.1:${await freePort()}`],
        clusterSecretFile: join(root, 'secret'),
        logRetentionMs: -1,
      })
      expect(await contentsOf(node.url)).toEqual(
        JSON.parse(readFileSync(join(root, 'contents.json'), 'utf8')),
      )
      await node.broker.sealLog()
      await write(node, 'new')
      expect(await read(node)).toHaveLength(26)
      expect(await withClient(node, client => client.admin().verifyLog())).toMatchObject({
        ok: true,
      })
      expect(readStoredChain(data)).toMatchObject({
        draining: ['n1'],
        kafkaNodeIds: Object.entries({ n1: 1, n2: 2 }),
      })
    }),
  )

  it('reports an accepted loss, keeps the other records, and reuses no offset', async () => {
    const text = gunzipSync(
      readFileSync(join(fixtures, format, 'accepted-loss.json.gz')),
    ).toString()
    const { s3, start } = await storageBrokers()
    for (const [key, value] of entriesOf(JSON.parse(text) as BackendDump))
      s3.objects.set(key, value)
    const running = await start({ logRetentionMs: -1 })
    await expect(read(running)).rejects.toMatchObject({ code: 'LOG_LOST' })
    await write(running, 'new')
    const found: unknown[] = []
    await withClient(running, async client => {
      const records = client.read('orders', { from: 'beginning', until: 'end', onLost: 'skip' })
      for await (const { offset, value } of records) found.push([offset, value])
    })
    expect(found).toEqual([
      [0, 'early 0'],
      [1, 'early 1'],
      [3, 'early 3'],
      [4, 'late 0'],
      [5, 'late 1'],
      [2 ** 32 + 6, 'accepted 0'],
      [2 ** 32 + 7, 'accepted 1'],
      [2 ** 32 + 8, 'new'],
    ])
  })
})
