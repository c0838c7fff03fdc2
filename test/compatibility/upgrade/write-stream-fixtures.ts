// Writes the fixtures for stored-streams.test.ts: streams in each state and revoked subjects, in a snapshot and in the
// data directory of a killed broker. The streams below `short/` are overdue when a test opens them.
//
// Usage: node dist/test/compatibility/upgrade/write-stream-fixtures.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Client } from '../../../client/index.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { forgetMachine, pastClock, tarOptions } from './fixture-clock.ts'
import { releaseIn } from './release.ts'
import { appendAs, readStreamState, type StreamFixture } from './stream-state.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-stream-fixtures.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const pathOf = (suffix: string): string => resolve(target, `streams.${suffix}`)
if (existsSync(pathOf('json'))) throw new Error(`${pathOf('json')} exists, and must not change`)
const { cli, client, openConnection } = await releaseIn(folder)

const hourMs = 3_600_000

/** Uses each command of streams. */
async function fill(sdk: Client, suffix: string): Promise<void> {
  const create = async (name: string, ttlMs = Number.POSITIVE_INFINITY) => {
    const stream = sdk.stream(`${name}-${suffix}`)
    await stream.create({ ttlMs })
    await stream.append(name)
    return stream
  }
  await create('kept/open')
  await (await create('kept/ended')).close()
  await (await create('kept/failed')).fail('why')
  await (await create('kept/deleted')).delete()
  await create('short/idle', hourMs)
  const expired = await create('kept/expired', 1000)
  const startedAt = performance.now()
  while (performance.now() - startedAt < 300) for await (const _ of expired.read({ limit: 1 }));
  await until(async () => (await expired.describe()) === undefined)
}

/** Attaches a writer that sends no heartbeats, if the release can. */
async function attachWriter(url: string, stream: string): Promise<boolean> {
  const connection = await openConnection(url, {})
  await connection.call('createStream', { stream })
  const { attached } = await connection.call('appendStream', { stream, pipe: stream })
  await connection.close()
  return attached === true
}

await withDirectory(async directory => {
  const data = join(directory, 'data')
  const start = async (...args: string[]) => {
    const broker = await startBrokerProcess({ data, cli, env: pastClock, args })
    process.once('exit', () => broker.child.kill('SIGKILL'))
    return broker
  }
  const loglet = ['--loglet', 'file,segment.bytes=65536']
  const secure = await start(...loglet, '--authentication', 'required')
  const tokenFile = join(data, 'admin.token')
  const token = (await readFile(tokenFile, 'utf8')).trim()
  const admin = await client.connect(secure.url, { token })
  await admin.admin().revokeSubject('ann', { minter: 'jwt' })
  await admin.close()
  await secure.kill('SIGTERM')
  for (const secret of [tokenFile, join(data, 'token.key')]) await rm(secret)

  const first = await start('--authentication', 'none')
  const sdk = await client.connect(first.url)
  await fill(sdk, 'stored')
  const address = new URL('/v1/stream/kept/http', first.url.replace(/^ws/, 'http'))
  await fetch(address, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: '-1',
  })
  await appendAs(first.url, 0, 'a')
  const snapshot = await readStreamState(sdk)
  execFileSync(process.execPath, [
    cli,
    'snapshot',
    'create',
    pathOf('snapshot'),
    '--url',
    first.url,
  ])
  await sdk.close()
  await first.kill('SIGTERM')

  // Stop persisting the state, so that the next start has to replay the commands that follow.
  const broker = await start(
    '--authentication',
    'none',
    '--state-commit-interval-ms',
    String(hourMs),
  )
  const last = await client.connect(broker.url)
  await fill(last, 'replayed')
  await appendAs(broker.url, 1, 'b')
  if (await attachWriter(broker.url, 'kept/abandoned'))
    await until(async () => (await last.stream('kept/abandoned').describe())?.state === 'failed')
  const hasWriter = await attachWriter(broker.url, 'kept/attached')
  const fixture: StreamFixture = { snapshot, killed: await readStreamState(last), hasWriter }
  await last.close()
  await broker.kill('SIGKILL')
  await forgetMachine(data)
  execFileSync('tar', [...tarOptions, '-czf', pathOf('tar.gz'), '-C', data, '.'])
  await writeFile(pathOf('json'), `${JSON.stringify(fixture, undefined, 1)}\n`)
})
