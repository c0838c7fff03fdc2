// Writes the fixtures for stored-layouts.long.test.ts: a standalone broker and a cluster node, each with two log
// directories and left by kill -9. Each archive holds those directories, `data/` and `contents.json`.
//
// Usage: node dist/test/compatibility/upgrade/write-layout-fixtures.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { freePort } from '../../harness/free-port.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { paddingOf } from '../../support/padding.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { contentsOf } from './contents.ts'
import { forgetMachine, pastClock, tarOptions, writtenAt } from './fixture-clock.ts'
import { layouts, logDirNames } from './layouts.ts'
import { type Release, releaseIn } from './release.ts'

async function fill({ client }: Release, url: string, leaf: string): Promise<void> {
  const sdk = await client.connect(url)
  const producer = sdk.producer({ lingerMs: 0 })
  await sdk.admin().createTopic('orders', { partitions: 2 })
  for (const spec of [`striped:auto:${leaf}`, `striped:3:${leaf}`]) {
    await sdk.admin().switchLog(spec)
    const records = Array.from({ length: 10 }, (_, i) => {
      return { key: `key ${i}`, value: spec, headers: paddingOf(i), timestamp: writtenAt + i }
    })
    for (const record of records) await producer.send('orders', record)
    await sdk.transaction(tx => {
      for (const record of records) tx.send('orders', record)
    })
  }
  await sdk.close()
  const kafka = new Kafka({ brokers: [new URL(url).host], logLevel: logLevel.NOTHING })
  const named = kafka.producer({ transactionalId: 't', idempotent: true, maxInFlightRequests: 1 })
  await named.connect()
  for (const end of ['commit', 'abort'] as const) {
    const transaction = await named.transaction()
    const message = { value: end.repeat(50), partition: 0, timestamp: String(writtenAt) }
    await transaction.send({ topic: 'orders', messages: [message] })
    await transaction[end]()
  }
  await named.disconnect()
}

async function writeFixture(release: Release, name: string, archive: string): Promise<void> {
  await withDirectory(async root => {
    const data = join(root, 'data')
    await writeFile(join(root, 'secret'), 'a secret that the tests share\n')
    const args = layouts[name]?.(root, await freePort()) ?? []
    const broker = await startBrokerProcess({ data, cli: release.cli, env: pastClock, args })
    try {
      await fill(release, broker.url, name === 'cluster' ? 'native' : 'file')
      await writeFile(join(root, 'contents.json'), JSON.stringify(await contentsOf(broker.url)))
    } finally {
      await broker.kill('SIGKILL')
    }
    for (const dir of ['data', ...logDirNames]) await forgetMachine(join(root, dir))
    const records = join(data, 'log-dirs.json')
    await writeFile(records, (await readFile(records, 'utf8')).replaceAll(root, '/mnt'))
    execFileSync('tar', [...tarOptions, '--exclude=RESERVE', '-czf', archive, '-C', root, '.'])
  })
}

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-layout-fixtures.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const release = await releaseIn(folder)
for (const name of Object.keys(layouts)) {
  const archive = resolve(target, `${name}.tar.gz`)
  // An existing fixture is never overwritten.
  if (!existsSync(archive)) await writeFixture(release, name, archive)
}
