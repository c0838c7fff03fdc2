// A start that is killed at any write resumes with the same command. The broker's process is suspended at each write to
// its directory and to the bucket, and both are saved, which gives the states that SIGKILL can leave.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import { dryRun } from '../../../../broker/start/dry-run.ts'
import { rootDirectory } from '../../../repo/sources.ts'
import { checkRow, silent, tryStart } from './check-row.ts'
import { type DirectoryImage, digestImage, saveImage } from './images.ts'
import { nameOf, type Row } from './oracle.ts'
import { type Objects, World } from './world.ts'

type CrashState = readonly [DirectoryImage, Objects]

const preload = fileURLToPath(new URL('pause-at-writes.cjs', import.meta.url))
const script = `import(process.argv[1])
  .then(({ startBroker }) => startBroker(JSON.parse(process.argv[2])))
  .then(() => process.exit(0))`

async function recordCrashStates(
  { data, brokers: { s3 } }: World,
  options: StartBrokerOptions,
): Promise<readonly CrashState[]> {
  const args = [
    '-r',
    preload,
    '-e',
    script,
    join(rootDirectory, 'dist/broker/bundle/broker.js'),
    JSON.stringify(options),
  ]
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'inherit', 'inherit', 'pipe'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const states = new Map<string, CrashState>()
  let bucketWrites = 0
  const save = (): void => {
    child.kill('SIGSTOP')
    const image = saveImage(data)
    child.kill('SIGCONT')
    states.set(`${bucketWrites} ${digestImage(image)}`, [image, new Map(s3.objects)])
  }
  child.stdio[3]?.on('data', () => {
    save()
    child.stdin?.write('.')
  })
  s3.after = ({ method }) => {
    if (method === 'GET') return
    bucketWrites++
    save()
  }
  expect(await once(child, 'close')).toEqual([0, null])
  s3.after = () => undefined
  return [...states.values()]
}

it.each([
  ['plain', 'absent', 'empty'],
  ['plain', 'standalone', 'empty'],
  ['node', 'absent', 'empty'],
  ['node', 'standalone', 'empty'],
  ['storage', 'absent', 'empty'],
  ['storage', 'absent', 'log'],
  ['storage', 'absent', 'copy'],
  ['storage', 'standalone', 'empty'],
  ['promote', 'absent', 'mirror'],
  ['readOnly', 'drill', 'mirror'],
  ['fromStorage', 'absent', 'promoted'],
  ['fromMirror', 'absent', 'mirror'],
] as const)('flags %s on directory %s and bucket %s', async (mode, directory, bucket) => {
  const row: Row = { mode, directory, bucket, extra: 'none' }
  const world = await World.create()
  const options = world.optionsOf(row)
  const { records, end } = await checkRow(world, row)
  world.restore(row)
  const states = await recordCrashStates(world, options)
  expect(states.length).toBeGreaterThan(5)
  for (const [index, state] of states.entries()) {
    world.load(...state)
    const { plan } = await dryRun(options, 'broker', silent)
    const found = await tryStart(options)
    expect.soft(found.lines, `crash ${index}`).toContainEqual({ plan })
    expect
      .soft(found.error?.message ?? [found.records, found.end], `crash ${index}`)
      .toEqual([records, end])
  }
  console.info(`${nameOf(row)}: ${states.length} crash states`)
})

it('a start without the flag never hides the log of an interrupted failback', async () => {
  const row: Row = { mode: 'fromStorage', directory: 'absent', bucket: 'log', extra: 'none' }
  const world = await World.create()
  world.restore(row)
  const results = new Set<unknown>()
  for (const [image, objects] of await recordCrashStates(world, world.optionsOf(row))) {
    if (!objects.get('log/metastore')?.includes('"left"')) continue
    world.load(image, objects)
    const { error, lines, records } = await tryStart(world.optionsOf({ ...row, mode: 'plain' }))
    results.add(error?.code ?? `${String(lines[0]?.['plan'])} ${records?.join()}`)
  }
  results.delete('resume b')
  expect([...results]).toEqual(['DATA_DIR_FOREIGN', 'finishLeaving b'])
})
