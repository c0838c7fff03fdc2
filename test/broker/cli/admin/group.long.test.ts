// `logloom group` and `logloom consume -g`.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import {
  brokerWithRecords,
  linesOf,
  start,
  startBroker,
} from '../../../support/broker/cli/cli-process.ts'

describe('logloom consume -g', () => {
  it('resumes from the committed offsets and commits only printed records', async () => {
    const broker = await brokerWithRecords(3)
    const first = await broker.run(['consume', 't', '-g', 'g', '-n', '7'])
    const second = await broker.run(['consume', 't', '-g', 'g', '-n', '20'])
    const rest = await broker.run(['consume', 't', '-g', 'g', '-e'])
    const all = [first, second, rest].flatMap(({ stdout }) => linesOf(stdout))
    expect(all).toHaveLength(60)
    expect(new Set(all).size).toBe(60)
    expect(await broker.run(['consume', 't', '-g', 'g', '-e'])).toEqual({
      code: 0,
      stdout: '',
      stderr: '',
    })
  })

  it('shares partitions with a second process and commits on shutdown', async () => {
    const broker = await brokerWithRecords(3)
    const a = start(['consume', 't', '-g', 'g', '--url', broker.url])
    const b = start(['consume', 't', '-g', 'g', '--url', broker.url])
    const printed = (): number => linesOf(a.stdout()).length + linesOf(b.stdout()).length
    while (printed() < 60) await sleep(20)
    const members = async (): Promise<number> => {
      const { stdout } = await broker.run(['group', 'describe', 'g', '--format', 'json'])
      return (JSON.parse(stdout) as { members: unknown[] }).members.length
    }
    while ((await members()) < 2);
    a.child.kill('SIGINT')
    b.child.kill('SIGTERM')
    expect([(await a.exited).code, (await b.exited).code]).toEqual([0, 0])
    const { stdout } = await broker.run(['group', 'list', '--format', 'json'])
    expect(JSON.parse(stdout)).toMatchObject({ groups: [{ group: 'g', state: 'empty', lag: 0 }] })
  })

  it('commits printed records with -e even if stdout is slow', async () => {
    const broker = await startBroker()
    await broker.run(['produce', 't'], { input: `${'x'.repeat(700_000)}\n` })
    const slow = start(['consume', 't', '-g', 'g', '-e', '--url', broker.url])
    slow.child.stdout.pause()
    const describe = async (): Promise<number> => {
      const { code, stdout } = await broker.run(['group', 'describe', 'g', '--format', 'json'])
      return code === 0 ? (JSON.parse(stdout) as { members: unknown[] }).members.length : 0
    }
    while ((await describe()) === 0);
    // It remains a member until the output is written.
    for (let i = 0; i < 3; i++) expect(await describe()).toBe(1)
    slow.child.stdout.resume()
    expect((await slow.exited).stdout).toHaveLength(700_001)
    expect((await broker.run(['consume', 't', '-g', 'g', '-e'])).stdout).toBe('')
  })

  it('rejects options that conflict with a group', async () => {
    const broker = await startBroker()
    const partition = await broker.run(['consume', 't', '-g', 'g', '-p', '0'])
    expect(partition).toMatchObject({ code: 2, stderr: expect.stringContaining('-p') })
    const offset = await broker.run(['consume', 't', '-g', 'g', '-o', '5'])
    expect(offset).toMatchObject({ code: 2, stderr: expect.stringContaining('group reset') })
  })
})

describe('logloom group', () => {
  it('describes, resets and deletes a group, with --dry-run', async () => {
    const broker = await brokerWithRecords(3)
    await broker.run(['consume', 't', '-g', 'g', '-e'])
    const text = (await broker.run(['group', 'describe', 'g'])).stdout
    expect(text).toMatch(/GROUP +g\nSTATE +empty/)
    expect(text).toMatch(/t +2 +\d+ +\d+ +0 +0 +-/)
    const reset = (more: readonly string[]) =>
      broker.run(['group', 'reset', 'g', '--format', 'json', ...more])
    const dry = JSON.parse((await reset(['--to', 'shift:-2', '--dry-run'])).stdout) as {
      offsets: { from: number; to: number }[]
    }
    expect(dry).toMatchObject({ dryRun: true })
    for (const { from, to } of dry.offsets) expect(to).toBe(from - 2)
    expect(linesOf((await broker.run(['consume', 't', '-g', 'g', '-e'])).stdout)).toEqual([])
    await reset(['--to', 'shift:-2'])
    expect(linesOf((await broker.run(['consume', 't', '-g', 'g', '-e'])).stdout)).toHaveLength(6)
    await reset(['--to', 'beginning', '--topic', 't'])
    expect(linesOf((await broker.run(['consume', 't', '-g', 'g', '-e'])).stdout)).toHaveLength(60)
    expect((await broker.run(['group', 'delete', 'g', '--dry-run'])).stdout).toContain('would')
    expect((await broker.run(['group', 'delete', 'g'])).code).toBe(0)
    expect(await broker.run(['group', 'describe', 'g'])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('UNKNOWN_GROUP'),
    })
  })

  it('rejects an out-of-range offset and warns about a clamped shift', async () => {
    const broker = await brokerWithRecords(1)
    await broker.run(['consume', 't', '-g', 'g', '-e'])
    await broker.run(['topic', 'trim', 't', '--before', '10'])
    const reset = (to: string, ...more: readonly string[]) =>
      broker.run(['group', 'reset', 'g', '--to', to, ...more])
    const beyond = await reset('61')
    expect(beyond).toMatchObject({ code: 1, stdout: '' })
    expect(beyond.stderr).toContain('OFFSET_OUT_OF_RANGE')
    expect(beyond.stderr).toContain('offset 61 is out of range, t-0 ends at 60')
    const below = await reset('3', '--format', 'json')
    expect(below.code).toBe(1)
    expect(JSON.parse(below.stderr)).toMatchObject({
      error: { message: expect.stringContaining('t-0 begins at 10') },
    })
    expect((await reset('60')).stdout).toMatch(/t +0 +60 +60/)
    const far = await reset('shift:-100')
    expect(far).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('stopped at the beginning'),
    })
    expect(far.stdout).toMatch(/t +0 +60 +10/)
  })

  it('resets a single partition', async () => {
    const broker = await brokerWithRecords(3)
    await broker.run(['consume', 't', '-g', 'g', '-e'])
    const reset = (...more: readonly string[]) =>
      broker.run(['group', 'reset', 'g', '--to', '1', '--partition', '2', ...more])
    const { stdout } = await reset('--topic', 't', '--format', 'json')
    expect(JSON.parse(stdout)).toMatchObject({ offsets: [{ topic: 't', partition: 2, to: 1 }] })
    const described = await broker.run(['group', 'describe', 'g'])
    expect(described.stdout).toMatch(/t +2 +1 /)
    expect(described.stdout).not.toMatch(/t +[01] +1 /)
    expect(await reset()).toMatchObject({ code: 2, stderr: expect.stringContaining('--topic') })
  })

  it('does not reset a group with active members', async () => {
    const broker = await brokerWithRecords(3)
    const member = start(['consume', 't', '-g', 'g', '--url', broker.url])
    await member.until(stdout => linesOf(stdout).length === 60)
    expect(await broker.run(['group', 'reset', 'g', '--to', 'end'])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('GROUP_NOT_EMPTY'),
    })
    member.child.kill('SIGINT')
    await member.exited
  })
})
