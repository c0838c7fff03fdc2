// A standalone broker with log directories: mounts that move or are missing, copies, and changes under load.

import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { verifyOffline } from '../../../broker/cli/admin/verify-offline.ts'
import type { RunningBroker, StartBrokerOptions } from '../../../broker/index.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { run, startBroker as startProcess } from '../../support/broker/cli/cli-process.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { until } from '../../support/until.ts'
import { keepWriting } from './keep-writing.ts'

const scene = useSnapshotFixture()
const pathOf = (name: string): string => join(scene.directory, name)
const logletsIn = (name: string): readonly string[] => readdirSync(pathOf(`${name}/loglets`))
const start = (dirs: readonly string[], options: StartBrokerOptions = {}): Promise<RunningBroker> =>
  scene.broker({
    data: pathOf('data'),
    loglet: 'striped:auto:file',
    logDirs: dirs.map(pathOf),
    ...options,
  })
const failureOf = (started: Promise<unknown>): Promise<LogloomError> =>
  started.then(
    () => expect.fail('it started'),
    (error: LogloomError) => error,
  )

/** A stopped broker with the records x and y on the directories a and b. */
async function withRecords(): Promise<void> {
  const broker = await start(['a', 'b'])
  await write(broker, 'x', 'y')
  await broker.close()
}

describe('at startup', () => {
  it('stores nothing new without the setting, and keeps those segments once it is set', async () => {
    const before = await start([], { loglet: 'striped:2:file' })
    await write(before, 'x')
    expect(before.broker.describeLog().segments[0]).not.toHaveProperty('placement')
    await before.close()
    expect(readdirSync(pathOf('data')).filter(name => /log-dir|RESERVE/.test(name))).toEqual([])
    const after = await start(['a', 'b'])
    await until(() => after.broker.describeLog().segments.length === 2)
    await write(after, 'y')
    expect(await read(after)).toEqual(['x', 'y'])
    expect(['data', 'a', 'b'].map(name => logletsIn(name).length)).toEqual([2, 1, 1])
    await (await scene.clientOf(after.url)).admin().drainLogDir(pathOf('data'))
    expect(logletsIn('data')).toEqual([])
    expect(await read(after)).toEqual(['x', 'y'])
  })

  it('warns if the spec of an existing log has fewer stripes than there are directories', async () => {
    await (await start([], { loglet: 'striped:2:file' })).close()
    const logger = { info: vi.fn(), warn: vi.fn(), error: vi.fn() }
    await start(['a', 'b', 'c'], { logger })
    expect(logger.warn).toHaveBeenCalledWith(
      { hint: expect.stringContaining('log switch striped:auto:file') },
      'striped:2:file writes to only 2 of 3 log directories at a time',
    )
  })

  it('finds disks that are mounted at other paths', async () => {
    await withRecords()
    renameSync(pathOf('b'), pathOf('c'))
    renameSync(pathOf('a'), pathOf('b'))
    expect(await read(await start(['b', 'c']))).toEqual(['x', 'y'])
  })

  it('fails without changes if a directory is missing, and recovers once it is back', async () => {
    await withRecords()
    const expectFailure = async (dirs: string[], code: string, text: string): Promise<void> => {
      const error = await failureOf(start([...dirs, 'new']))
      expect(error).toMatchObject({ code, message: `the log directory ${pathOf('b')} ${text}` })
      expect(existsSync(pathOf('new'))).toBe(false)
    }
    await expectFailure(['a'], 'LOG_LOST', 'holds part of the log, but is not in logDirs')
    renameSync(pathOf('b'), pathOf('unmounted'))
    await expectFailure(['a', 'b'], 'LOG_LOST', 'does not exist')
    mkdirSync(pathOf('b'))
    await expectFailure(['a', 'b'], 'LOG_LOST', 'has no log-dir.json')
    expect(readdirSync(pathOf('b'))).toEqual([])
    await (await start(['b'], { data: pathOf('other') })).close()
    await expectFailure(['a', 'b'], 'DATA_DIR_FOREIGN', 'belongs to another broker')
    expect(await read(await start(['a', 'unmounted']))).toEqual(['x', 'y'])
  })

  it('continues after a directory is declared lost, without reusing an offset', async () => {
    await withRecords()
    renameSync(pathOf('b'), pathOf('broken'))
    const lostLogDirs = [String((await failureOf(start(['a', 'b']))).details.id)]
    const broker = await start(['a', 'b'], { lostLogDirs })
    const client = await scene.clientOf(broker.url)
    const { offset } = await client.producer().send('orders', { value: 'z' })
    expect(offset).toBeGreaterThanOrEqual(2 ** 32)
    expect(broker.broker.describeLog().segments.map(({ state }) => state)).toEqual(['lost', 'open'])
    await expect(client.admin().drainLogDir(pathOf('a'))).rejects.toMatchObject({
      code: 'LOG_LOST',
    })
    await client.admin().trimLog((await client.admin().describeLog()).tail, { force: true })
    await until(() => logletsIn('a').length === 0)
    await broker.close()
    expect((await failureOf(start(['a', 'b', 'broken']))).message).toContain('is declared lost')
    await start(['b'])
  })

  it('rejects invalid lists', async () => {
    await withRecords()
    symlinkSync(pathOf('a'), pathOf('link'))
    cpSync(pathOf('a'), pathOf('twin'), { recursive: true })
    const cases: readonly [string, StartBrokerOptions, string][] = [
      ['a', {}, 'are the same directory'],
      ['link', {}, 'are the same directory'],
      ['link/inner', {}, 'is inside'],
      ['data/loglets', {}, 'overlaps the files of'],
      ['twin', {}, 'are copies of one log directory'],
      ['c', { lostLogDirs: ['/b'] }, 'no log directory with the id /b'],
    ]
    for (const [dir, options, text] of cases)
      expect(await failureOf(start(['a', 'b', dir], options))).toMatchObject({
        code: 'INVALID_CONFIG',
        message: expect.stringContaining(text),
      })
    const inMemory = scene.broker({ loglet: 'memory', logDirs: [pathOf('c')] })
    expect((await failureOf(inMemory)).message).toBe('logDirs needs a data directory')
  })

  it('treats loglets without a chain as damage, not as a new log', async () => {
    await withRecords()
    rmSync(pathOf('data/metastore'), { recursive: true })
    expect((await failureOf(start(['a', 'b']))).message).toContain('a state but no chain')
    rmSync(pathOf('data/state'), { recursive: true })
    expect((await failureOf(start(['a', 'b']))).message).toContain('2 loglets but no chain')
  })
})

it("a copy of the data directory uses the original's log directories only after a takeover", async () => {
  await withRecords()
  for (const name of ['data', 'a', 'b'])
    cpSync(pathOf(name), pathOf(`${name}2`), { recursive: true })
  const data = pathOf('data2')
  const foreign = { code: 'DATA_DIR_FOREIGN', hint: expect.stringContaining('log takeover') }
  await expect(start(['a', 'b'], { data })).rejects.toMatchObject(foreign)
  await expect(verifyOffline(data)).rejects.toMatchObject(foreign)
  expect(await verifyOffline(data, undefined, ['a2', 'b2'].map(pathOf))).toMatchObject({ ok: true })
  for (const expected of [
    ['x', 'y'],
    ['x', 'y', 'drill'],
  ]) {
    const drill = await start(['a2', 'b2'], { data })
    expect(await read(drill)).toEqual(expected)
    await write(drill, 'drill')
    await drill.close()
  }
  await expect(start(['a2', 'b2'])).rejects.toMatchObject(foreign)
  expect(await verifyOffline(pathOf('data'))).toMatchObject({ ok: true })

  cpSync(pathOf('data'), pathOf('moved'), { recursive: true })
  expect((await run(['log', 'takeover', '--data', pathOf('moved')])).code).toBe(0)
  const moved = await start(['a', 'b'], { data: pathOf('moved') })
  expect(await read(moved)).toEqual(['x', 'y'])
  await moved.close()
  await expect(start(['a', 'b'])).rejects.toMatchObject(foreign)
})

it('adds, drains and removes a directory under load, and survives kill -9', async () => {
  const args = ['--loglet', 'striped:auto:file', '--log-dirs', 'a']
  const options = { data: pathOf('data'), cwd: scene.directory, args }
  const broker = await startProcess(options)
  const reload = async (logDirs: readonly string[], message: string): Promise<void> => {
    const seen = broker.stderr().length
    writeFileSync(pathOf('logloom.json'), JSON.stringify({ logDirs }))
    process.kill(broker.pid, 'SIGHUP')
    await broker.until((_, stderr) => stderr.includes(message, seen))
  }
  const writer = keepWriting(broker.url)
  await reload(['b', 'c'], 'the log can use 3 log directories')
  await writer.progress()
  await reload(['c'], 'the log directories were not reloaded')
  const drained = await broker.run(['log', 'move', '--from-dir', pathOf('b')])
  expect(drained.stdout).toContain(`drained ${pathOf('b')}: moved 1 segment`)
  await writer.progress()
  expect(logletsIn('b')).toEqual([])
  await reload(['c'], 'removed a log directory')
  rmSync(pathOf('b'), { recursive: true })
  expect((await broker.run(['log', 'move', '--from-dir', pathOf('c')])).code).toBe(0)
  const last = await broker.run(['log', 'move', '--from-dir', pathOf('a')])
  expect(last.stderr).toContain('no other log directory is online')
  const values = await writer.stop()
  await broker.stop('SIGKILL')

  const restarted = await startProcess(options)
  expect((await restarted.run(['log', 'seal'])).code).toBe(0)
  expect(await read(restarted)).toEqual(values)
  expect(logletsIn('c')).toEqual([])
  await restarted.stop()
})
