// Runs the manual's Parquet export while records arrive. Its processes die by SIGKILL at seeded steps, and the files
// must then have each record once. A second group on the same directory acts as a member that has lost its partitions.
//
// Areas: docs/develop, client/consumer

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { DuckDBInstance } from '@duckdb/node-api'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../broker/index.ts'
import { connect } from '../../client/index.ts'
import { rootDirectory } from '../repo/sources.ts'
import { Rng } from '../simulation/world.ts'
import { readPages } from '../support/docs/pages.ts'
import { testSeed } from '../support/seed.ts'
import { temporaryDirectory } from '../support/test-directory.ts'

const partitions = 3
const killsPerWorker = 6

/** Counts the steps before and after each file operation, and kills the process at step `KILL_AT`. */
const killer = `
  import fs from 'node:fs/promises'
  import { syncBuiltinESMExports } from 'node:module'
  import { setTimeout as sleep } from 'node:timers/promises'
  let left = Number(process.env.KILL_AT)
  const step = () => left-- === 0 && process.kill(process.pid, 'SIGKILL')
  for (const name of ['readdir', 'open', 'link', 'rename', 'rm']) {
    const call = fs[name]
    fs[name] = async (path, ...rest) => {
      if (!String(path).startsWith('lake')) return call(path, ...rest)
      step()
      // The second group is slow, so the first one takes the name meanwhile, for a file with other bounds.
      if (/link|rename/.test(name) && process.env.GROUP === 'other') await sleep(300)
      return call(path, ...rest).finally(step)
    }
  }
  syncBuiltinESMExports()`

function saveProject(folder: string, url: string): void {
  const page = readPages().find(({ name }) => name === 'docs/develop/pipelines.md')
  const program = (page?.blocks.find(({ file }) => file === 'export.mjs')?.text ?? '')
    .replace('ws://localhost:5640', url)
    // A killed member otherwise keeps its partitions for 45 s.
    .replace("groupId: 'parquet'", 'groupId: process.env.GROUP, sessionTimeoutMs: 500')
  writeFileSync(join(folder, 'export.mjs'), program)
  writeFileSync(join(folder, 'killer.mjs'), killer)
  for (const name of ['lake', 'node_modules']) mkdirSync(join(folder, name))
  symlinkSync(rootDirectory, join(folder, 'node_modules/logloom'))
  symlinkSync(join(rootDirectory, 'node_modules/@duckdb'), join(folder, 'node_modules/@duckdb'))
}

/** Resolves once the process was killed. */
async function runExport(cwd: string, group: string, killAt: number): Promise<void> {
  const child = spawn(process.execPath, ['--import', './killer.mjs', 'export.mjs', '0.05'], {
    cwd,
    env: { GROUP: group, KILL_AT: String(killAt) },
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  let log = ''
  child.stderr.on('data', (chunk: Buffer) => (log += String(chunk)))
  const [, signal] = await once(child, 'close')
  expect(signal, log).toBe('SIGKILL')
}

it('the files have each record once, through kills, rebalances and a second writer', async () => {
  const folder = temporaryDirectory()
  const rng = new Rng(testSeed)
  const broker = await startBroker({ loglet: 'memory', port: 0, groupSweepIntervalMs: 50 })
  onTestFinished(() => broker.close())
  const client = await connect(broker.url)
  onTestFinished(() => client.close())
  await client.admin().createTopic('events', { partitions })
  saveProject(folder, broker.url)

  const workers = ['parquet', 'parquet', 'other'].map(async group => {
    const steps = Array.from({ length: killsPerWorker }, () => rng.int(80))
    for (const killAt of steps) await runExport(folder, group, killAt)
  })
  const done = new AbortController()
  const killed = Promise.all(workers).finally(() => done.abort())
  const expected: unknown[][] = []
  const producer = client.producer()
  const produce = async (): Promise<void> => {
    for (let n = 0; !done.signal.aborted; n++, await sleep(5)) {
      const record = { key: `é${n % 7}`, value: n % 9 === 0 ? null : { n, text: `it's "${n}"` } }
      const timestamp = 1_700_000_000_000 + n
      const ack = await producer.send(
        'events',
        { ...record, timestamp },
        { partition: n % partitions },
      )
      expected.push([
        ack.partition,
        ack.offset,
        timestamp,
        record.key,
        record.value && JSON.stringify(record.value),
      ])
    }
  }
  await Promise.all([killed, produce()])

  const last = runExport(folder, 'parquet', -1)
  const committed = async (): Promise<number> =>
    (await client.admin().fetchOffsets('parquet')).offsets.reduce(
      (sum, { offset }) => sum + offset,
      0,
    )
  await Promise.race([last, expect.poll(committed).toBe(expected.length)])
  const db = await (await DuckDBInstance.create()).connect()
  onTestFinished(() => db.closeSync())
  const exported = await db.runAndReadAll(
    'select partition, "offset"::double, timestamp::double, key, value from read_parquet(?) order by timestamp',
    [join(folder, 'lake/*.parquet')],
  )
  expect(exported.getRows()).toEqual(expected)
})
