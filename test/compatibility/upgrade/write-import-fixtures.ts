// Writes the fixture for stored-imports.test.ts: the data directory of a killed broker, with a finished and an
// unfinished import. The state store has a part of each, and the log has the rest.
//
// Usage: node dist/test/compatibility/upgrade/write-import-fixtures.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Connection } from '../../../client/connection/connection.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import {
  batchesRequest,
  commitRequest,
  importRequest,
} from '../../support/broker/core/snapshot/imports.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { forgetMachine, pastClock, tarOptions } from './fixture-clock.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-import-fixtures.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const path = resolve(target, 'imports.tar.gz')
if (existsSync(path)) throw new Error(`${path} exists, and must not change`)
const { cli } = await releaseIn(folder)

const config = { 'retention.ms': '-1' }

async function begin(connection: Connection): Promise<void> {
  for (const topic of ['finished', 'unfinished']) {
    const first = { config, leaderEpochs: [3], copiedAt: 1000 }
    await connection.call('importTopic', importRequest(topic, [[10, 10]], first))
    await connection.call(
      'restoreBatches',
      batchesRequest(topic, 0, 0, [
        [10, 12],
        [12, 15],
        [17, 19],
      ]),
    )
    await connection.call('importTopic', importRequest(topic, [[13, 20]], first))
    await connection.call('restoreState', commitRequest(topic, 'readers', [18]))
  }
  await connection.call('finishRestore', { restore: 'finished', topics: 1 })
}

async function addPartition(connection: Connection): Promise<void> {
  const options = { config, leaderEpochs: [2, 7], copiedAt: 2000 }
  await connection.call(
    'importTopic',
    importRequest(
      'unfinished',
      [
        [0, 0],
        [2 ** 40, 2 ** 40],
      ],
      options,
    ),
  )
  await connection.call(
    'restoreBatches',
    batchesRequest('unfinished', 1, 0, [[2 ** 40, 2 ** 40 + 2]]),
  )
}

await withDirectory(async directory => {
  const data = join(directory, 'data')
  for (const [work, signal, args] of [
    [begin, 'SIGTERM', ['--loglet', 'file,segment.bytes=65536']],
    // Stop persisting the state, so that the next start has to replay these commands.
    [addPartition, 'SIGKILL', ['--state-commit-interval-ms', '3600000']],
  ] as const) {
    const broker = await startBrokerProcess({ data, cli, env: pastClock, args })
    try {
      await connected(broker.url, work)
    } finally {
      await broker.kill(signal)
    }
  }
  await forgetMachine(data)
  execFileSync('tar', [...tarOptions, '-czf', path, '-C', data, '.'])
})
