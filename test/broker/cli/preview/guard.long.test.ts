// Each destructive command in a dry run, on a terminal and in a script.
//
// Areas: wire/text

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { connect } from '../../../../client/index.ts'
import { query } from '../../../../wire/text/previews/preview.ts'
import { linesOf, run } from '../../../support/broker/cli/cli-process.ts'
import { openTerminal } from '../../../support/broker/cli/terminal.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

const question = /\? \[y\/N\] $/

/** A broker with a window, and one of everything. */
async function setUp() {
  const broker = await startBroker({
    data: temporaryDirectory(),
    port: 0,
    retentionCheckIntervalMs: 50,
  })
  const client = await connect(broker.url)
  const connection = await openConnection(broker.url, {})
  onTestFinished(async () => {
    await Promise.all([client.close(), connection.close()])
    await broker.close()
  })
  const admin = client.admin()
  await connection.call('setHistory', { windowMs: 86_400_000 })
  await admin.createTopic('orders', { partitions: 1 })
  for (let n = 0; n < 10; n++) await client.producer().send('orders', { key: 'k', value: n })
  const { applied } = await admin.describeLog()
  await admin.resetOffsets('billing', { topics: ['orders'], to: 4 })
  await admin.createTable('stock')
  for (const key of ['tea', 'rye']) await client.table('stock').put(key, 'v')
  const stream = client.stream('reply')
  await stream.create()
  await stream.append('text')
  const failing = client.jobs('mail')
  await failing.add({}, { id: 'done' })
  await failing.add({ fails: true }, { id: 'bad' })
  const handler = ({ id }: { readonly id?: string | undefined }): void => {
    if (id === 'bad') throw new Error('boom')
  }
  void failing.work(handler, { attempts: 1, onError: () => {} })
  await until(async () => (await failing.counts()).failed === 1)
  await until(async () => (await failing.get('done'))?.state === 'completed')
  await failing.close()
  const jobs = client.jobs('mail')
  await jobs.add({}, { id: 'later', delayMs: 3_600_000 })
  const state = async (): Promise<string> => {
    const { windowMs, events } = await query(connection, 'describeHistory')
    const tables = await admin.listTables()
    return JSON.stringify([
      windowMs,
      events.length,
      tables,
      await jobs.counts(),
      await jobs.get('done'),
    ])
  }
  const args = (words: string): readonly string[] => [
    ...words.replace('LSN', String(applied)).split(' '),
    `--url=${broker.url}`,
  ]
  return { admin, state, args }
}

const listed = 'This can be undone for 24 h: `logloom history` will show the command.'
const byTime = 'This can be undone for 24 h: use `logloom restore --as-of TIME`.'
const never = 'This cannot be undone.'

/** The last column has the fields of its dry run in JSON. */
const commands: readonly (readonly [words: string, effect: RegExp, undo: string, json: object])[] =
  [
    [
      'topic delete orders',
      /10 records \(\d+ B\) in 1 partition[^]*billing \(lag 6/,
      listed,
      { records: 10, groups: ['billing'], undoable: 'yes' },
    ],
    ['topic delete mail', /0 waiting, 1 scheduled and 0 running/, listed, { jobs: 1 }],
    [
      'topic trim orders --before 7',
      /deletes 7 of the 10 records[^]*billing/,
      listed,
      { partitions: [{ deleted: 7 }] },
    ],
    [
      'topic alter orders --config retention.ms=1ms',
      /about 10 of the 10 records/,
      listed,
      { records: 10 },
    ],
    [
      'topic alter orders --config cleanup.policy=compact',
      /latest record of each key/,
      listed,
      { compacts: true },
    ],
    ['group reset billing --to end', /skip 6 records/, listed, { offsets: [{ from: 4, to: 10 }] }],
    ['group delete billing', /1 partition of orders \(lag 6\)/, listed, { offsets: 1 }],
    ['stream delete reply', /open stream reply: 1 value/, listed, { values: 1 }],
    ['table delete stock', /table stock: 2 rows/, listed, { rows: 2 }],
    ['table remove stock tea', /the row tea of table stock/, byTime, { rows: 1 }],
    ['job clear mail', /up to 1 scheduled job/, listed, { jobs: 1 }],
    ['job discard mail --all', /1 failed job of mail/, byTime, { jobs: 1 }],
    ['job discard mail bad', /"bad" of mail \(failed\)/, byTime, { id: 'bad' }],
    ['job cancel mail later', /"later" of mail \(scheduled\)/, byTime, { id: 'later' }],
    ['job remove-finished mail --all', /results of the finished jobs/, byTime, { topic: 'mail' }],
    ['job remove-finished mail done', /"done" of mail \(completed\)/, byTime, { id: 'done' }],
    [
      'log trim LSN --force',
      /up to 10 live records of topics: orders \(10\)/,
      listed,
      { records: 10 },
    ],
    ['log trim LSN --force --cut-history', /gives up the history/, never, { undoable: 'no' }],
    ['history set 1h', /from 24 h to 60 min/, never, { previousWindowMs: 86_400_000 }],
  ]

describe.runIf(process.platform === 'linux')('on a terminal', () => {
  it.each(commands)('%s shows its effect and asks', async (words, effect, undo, json) => {
    const { state, args } = await setUp()
    const before = await state()
    const dry = await run(args(`${words} --dry-run --format json`))
    expect(dry).toMatchObject({ code: 0, stderr: '' })
    expect(JSON.parse(dry.stdout)).toMatchObject({ ...json, dryRun: true })

    const declined = openTerminal(args(words))
    const screen = await declined.type('', question)
    expect(screen).toMatch(effect)
    expect(screen).toContain(undo)
    await declined.type('\n', /not confirmed/)
    expect((await declined.exited).code).toBe(2)
    expect(await state()).toBe(before)

    const accepted = openTerminal(args(words))
    await accepted.type('', question)
    await accepted.type('y\n', /y/)
    expect(await accepted.exited).toMatchObject({ code: 0 })
    expect(await state()).not.toBe(before)
  })

  it('does not ask with --yes, or if little would be lost', async () => {
    const { args } = await setUp()
    for (const words of [
      'topic alter orders --config retention.ms=1h',
      'history set 2d',
      'table remove stock missing',
      'topic delete orders --yes',
    ]) {
      const { code, screen } = await openTerminal(args(words)).exited
      expect([code, /undone|y\/N/.test(screen)], screen).toEqual([0, false])
    }
  })

  it('asks without a preview if the user may not describe the topic', async () => {
    const broker = await SecureBroker.start()
    onTestFinished(() => broker.close())
    const admin = (await broker.connect()).admin()
    await admin.createTopic('logs')
    const principal = 'User:ann'
    await admin.createAcls([
      { principal, resource: 'topic', name: 'logs', operation: 'alterConfigs' },
    ])
    const file = join(temporaryDirectory(), 'token')
    writeFileSync(file, (await admin.createToken({ principal })).token, { mode: 0o600 })
    const words = ['topic', 'alter', 'logs', '--config', 'retention.ms=7ms']
    const terminal = openTerminal([...words, '--url', broker.url, '--token-file', file])
    expect(await terminal.type('', question)).toContain('There is no preview')
    await terminal.type('y\n', /altered logs/)
  })

  it('rejects protected topics before it asks, and deletes none', async () => {
    const { admin, args } = await setUp()
    await admin.alterTopic('stock', { 'logloom.deletion.protection': 'true' })
    const { code, screen } = await openTerminal(args('topic delete orders stock')).exited
    expect([code, screen]).toEqual([1, expect.stringContaining('TOPIC_PROTECTED')])
    expect((await admin.describeTopic('orders')).topic).toBe('orders')
  })
})

describe('in a script', () => {
  it('deletes without a preview, and prints one only for a dry run', async () => {
    const { args } = await setUp()
    expect(linesOf((await run(args('topic delete orders stock --dry-run'))).stdout)).toEqual([
      expect.stringContaining('topic orders: 10 records'),
      expect.stringContaining('billing'),
      expect.stringContaining('table stock: 2 rows'),
      listed,
      'dry run: nothing was changed',
    ])
    expect(await run(args('topic delete orders'))).toEqual({
      code: 0,
      stdout: 'deleted orders\n',
      stderr: '',
    })
  })

  it('unsets several settings', async () => {
    const { admin, args } = await setUp()
    const config = { 'retention.ms': '-1', 'retention.bytes': '-1', 'segment.ms': '5' }
    await admin.alterTopic('orders', config)
    await run(args('topic alter orders --unset retention.ms --unset segment.ms'))
    expect((await admin.describeTopic('orders')).config).toEqual({ 'retention.bytes': '-1' })
    const typo = await run(args('topic alter orders --unset retention'))
    expect(typo).toMatchObject({ code: 1, stderr: expect.stringContaining('not a topic setting') })
  })

  it('says that the window has limited a log trim, and trims with --cut-history', async () => {
    const { admin, args } = await setUp()
    const lsn = Number(args('LSN')[0])
    const held = await run(args('log trim LSN --force'))
    expect(held.stderr).toMatch(/window of 24 h keeps the log .* add --cut-history/)
    expect((await admin.describeLog()).trim).toBeLessThan(lsn)
    expect(await run(args('log trim LSN --cut-history'))).toEqual({
      code: 0,
      stdout: `the log starts at ${lsn}\n`,
      stderr: '',
    })
  })

  it('needs no permission on the cluster for a preview', async () => {
    const broker = await SecureBroker.start()
    onTestFinished(() => broker.close())
    const admin = (await broker.connect()).admin()
    await admin.createTable('stock')
    const principal = 'User:ann'
    await admin.createAcls([{ principal, resource: 'topic', name: 'stock', operation: 'delete' }])
    const env = {
      LOGLOOM_URL: broker.url,
      LOGLOOM_TOKEN: (await admin.createToken({ principal })).token,
    }
    for (const words of ['table delete stock', 'table remove stock tea']) {
      const { stdout } = await run([...words.split(' '), '--dry-run'], { env })
      expect(stdout).toContain('It is unknown whether this can be undone')
    }
  })
})
