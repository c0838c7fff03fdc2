// `logloom log mirror`, against an in-process broker that requires authentication.
//
// Areas: broker/core/engine/mirror

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { linesOf, run, start } from '../../../support/broker/cli/cli-process.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { startBucket } from '../../../support/broker/start/bucket.ts'
import { errorResponse } from '../../../support/loglets/s3/fake-s3.ts'

const eventually = { timeout: 20_000 }
const outage = () => errorResponse(403, 'AccessDenied')

/** The commands use an API key, which is part of the state that apply maintains. */
async function setUp() {
  const bucket = await startBucket()
  const broker = await SecureBroker.start({ loglet: 'file' })
  onTestFinished(() => broker.close())
  const client = await broker.connect()
  const admin = client.admin()
  const principal = 'User:operator'
  const { token } = await admin.createToken({ principal })
  await admin.createAcls([
    {
      principal,
      permission: 'allow',
      resource: 'cluster',
      pattern: 'literal',
      name: 'logloom',
      operation: 'alter',
    },
  ])
  const producer = client.producer()
  const send = (value: string) => producer.send('orders', { value })
  await send('first')
  const launch = (...args: readonly string[]) =>
    start([...args, '--url', broker.url], { input: '', env: { LOGLOOM_TOKEN: token } })
  const mirror = (...args: readonly string[]) => launch('log', 'mirror', ...args).exited
  return { bucket, broker, admin, send, launch, mirror }
}

describe('logloom log mirror', { timeout: 60_000 }, () => {
  it('starts, shows, pauses, resumes and removes a mirror', async () => {
    const { bucket, send, launch, mirror } = await setUp()
    const { spec } = bucket
    expect(await mirror()).toEqual({ code: 0, stdout: 'the log has no mirror\n', stderr: '' })
    expect(await mirror(spec)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/is asynchronous .*: acks do not wait for it, so/),
      stderr: '',
    })
    const { stdout } = await mirror()
    expect(linesOf(stdout).map(line => line.split(/ +/).slice(0, 2))).toEqual([
      ['MIRROR', spec],
      ['ID', expect.stringMatching(/^mirror-/)],
      ['STATE', 'asynchronous:'],
      ['ACKS', 'primary'],
      ['LAG', expect.stringMatching(/^\d+\.\d$/)],
      ['TAIL', expect.stringMatching(/^\d+$/)],
      ['NODE', expect.any(String)],
    ])
    expect((await launch('log', 'describe').exited).stdout).toContain(`\n\nMIRROR  ${spec}\n`)

    expect(await mirror('pause')).toMatchObject({
      stdout: expect.stringContaining('is paused'),
      stderr: '',
    })
    await send('while paused')
    expect(JSON.parse((await mirror('resume', '--format', 'json')).stdout)).toMatchObject({
      mirror: { spec, state: 'asynchronous', lagBytes: 0 },
    })

    const removed = `removed the mirror ${spec}; its objects stay in the bucket\n`
    expect((await mirror('remove')).stdout).toBe(removed)
    expect(bucket.objects.size).toBeGreaterThan(0)
    expect(JSON.parse((await mirror('--format', 'json')).stdout)).toEqual({ mirror: null })
    expect(await mirror('pause')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('the log has no mirror'),
    })
  })

  it('prepares and cancels a handover', async () => {
    const { bucket, mirror } = await setUp()
    await mirror(bucket.spec)
    expect((await mirror('handover')).stdout).toMatch(/is synchronous .*--promote.*--acks primary/s)
    expect(await mirror(bucket.spec, '--acks', 'primary')).toMatchObject({
      stdout: expect.stringContaining('is asynchronous'),
      stderr: '',
    })
  })

  it('reports and ends an outage with --acks both, while apply waits for the mirror', async () => {
    const { bucket, admin, send, launch, mirror } = await setUp()
    expect(await mirror(bucket.spec, '--acks', 'both')).toEqual({
      code: 0,
      stdout: expect.stringMatching(/is synchronous .*: it has every acknowledged write/),
      stderr: '',
    })
    bucket.before = outage
    let isAcked = false
    const sent = send('held').then(() => {
      isAcked = true
    })
    await expect.poll(async () => (await admin.health()).status, eventually).toBe('unavailable')

    expect(await launch('health').exited).toMatchObject({
      code: 10,
      stdout: expect.stringContaining('logloom log mirror pause'),
    })
    expect(await mirror()).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^PROBLEM .*AccessDenied/m),
      stderr: expect.stringContaining('may be waiting for the mirror'),
    })
    expect(isAcked).toBe(false)
    expect(await mirror('pause')).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/acks no longer wait for the mirror.*--promote --assume-loss/s),
    })
    await sent

    bucket.before = () => undefined
    expect((await mirror('resume')).stdout).toContain('is synchronous')
  })

  it('prints the problem while it waits, and leaves the mirror running after Ctrl-C', async () => {
    const { bucket, admin, send, launch, mirror } = await setUp()
    await mirror(bucket.spec)
    await admin.pauseMirror()
    await send('while paused')
    bucket.before = outage
    expect(await mirror('resume', '--no-wait')).toMatchObject({ code: 0 })

    const waiting = launch('log', 'mirror', 'resume')
    await waiting.until((_, stderr) => stderr.includes('AccessDenied'))
    waiting.child.kill('SIGINT')
    expect(await waiting.exited).toMatchObject({
      code: 130,
      stderr: expect.stringContaining('the mirror keeps running'),
    })
    expect((await admin.describeLog()).mirror?.state).toBe('asynchronous')

    const overtaken = launch('log', 'mirror', 'resume')
    await overtaken.until((_, stderr) => stderr.includes('AccessDenied'))
    await admin.pauseMirror()
    expect(await overtaken.exited).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('another command paused the mirror'),
    })
  })

  it('fails if the mirror has diverged, as after a restore of the data directory', async () => {
    const { bucket, broker, mirror } = await setUp()
    const [data, backup] = [join(broker.root, 'data'), join(broker.root, 'backup')]
    const restart = async (whileStopped: () => unknown): Promise<void> => {
      await broker.running?.close()
      await whileStopped()
      await broker.start({ loglet: 'file' })
    }
    await mirror(bucket.spec, '--acks', 'primary')
    await restart(() => cpSync(data, backup, { recursive: true }))
    const admin = (await broker.connect()).admin()
    for (const topic of ['a', 'b', 'c']) await admin.createTopic(topic)
    await restart(() => {
      rmSync(data, { recursive: true })
      cpSync(backup, data, { recursive: true })
      return run(['log', 'takeover', '--data', data])
    })
    expect(await mirror('resume')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('has diverged'),
    })
  })

  it.each([
    [['paus'], 'It must be an s3:// URL, pause, resume or remove'],
    [['resume', '--acks', 'both'], "--acks needs the mirror's s3:// URL"],
    [['s3://logs/a', '--acks', 'all'], 'primary, both'],
  ])('rejects %j as a usage error', async (args, message) => {
    expect(await run(['log', 'mirror', ...args])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(message),
    })
  })

  it('completes its actions and acks', async () => {
    const offered = async (...words: readonly string[]) =>
      linesOf((await run(['__complete', 'fish', 'log', 'mirror', ...words])).stdout)
    expect(await offered('re')).toEqual(['values', 'resume', 'remove'])
    expect(await offered('--acks', '')).toEqual(['values', 'primary', 'both'])
  })
})
