// `logloom topic`.

import { describe, expect, it } from 'vitest'
import { codeOf, linesOf, startBroker } from '../../../support/broker/cli/cli-process.ts'

describe('logloom topic', () => {
  it('creates, lists, describes, alters and deletes', async () => {
    const broker = await startBroker()
    const create = [
      'topic',
      'create',
      'orders',
      '--partitions',
      '3',
      '--config',
      'max.message.bytes=65536',
    ]
    expect(await broker.run(create)).toEqual({
      code: 0,
      stdout: 'created orders partitions=3\n',
      stderr: '',
    })
    await broker.run(['produce', 'orders', '-p', '2'], { input: 'a\nb\n' })
    const list = await broker.run(['topic', 'list'])
    expect(list.stdout).toMatch(/^NAME +PARTITIONS +RECORDS +SIZE\norders +3 +2 +\d+ B\n$/)
    const describeJson = await broker.run(['topic', 'describe', 'orders', '--format', 'json'])
    expect(JSON.parse(describeJson.stdout)).toMatchObject({
      topic: 'orders',
      config: { 'max.message.bytes': '65536' },
      partitions: [
        { partition: 0, startOffset: 0, endOffset: 0 },
        { partition: 1, startOffset: 0, endOffset: 0 },
        { partition: 2, startOffset: 0, endOffset: 2 },
      ],
    })
    expect((await broker.run(['topic', 'describe', 'orders'])).stdout).toContain(
      "RETENTION   7 d (the broker's logRetentionMs)\nCONFIG      max.message.bytes=65536",
    )
    const alter = await broker.run([
      'topic',
      'alter',
      'orders',
      '--config',
      'max.message.bytes=1024',
    ])
    expect(alter.stdout).toBe('altered orders max.message.bytes=1024\n')
    const add = await broker.run(['topic', 'alter', 'orders', '--partitions', '5'])
    expect(add.stdout).toBe('altered orders partitions=5 max.message.bytes=1024\n')
    await broker.run(['produce', 'orders', '-p', '4'], { input: 'c\n' })
    expect((await broker.run(['consume', 'orders', '-e'])).stdout).toBe('a\nb\nc\n')
    expect((await broker.run(['topic', 'delete', 'orders'])).stdout).toBe('deleted orders\n')
    expect((await broker.run(['topic', 'list', '--format', 'json'])).stdout).toBe('{"topics":[]}\n')
  })

  it('shows the retention that a topic sets', async () => {
    const broker = await startBroker()
    for (const [topic, config, shown] of [
      ['hour', 'retention.ms=1h', '3600000 ms'],
      ['forever', 'retention.ms=-1', 'no time limit'],
      ['table', 'cleanup.policy=compact', 'no time limit (compacted)'],
    ] as const) {
      await broker.run(['topic', 'create', topic, '--config', config])
      const { stdout } = await broker.run(['topic', 'describe', topic])
      expect(stdout).toContain(`RETENTION   ${shown}\n`)
    }
  })

  it('creates and deletes several topics, or none if one is invalid', async () => {
    const broker = await startBroker()
    const topic = async (...args: string[]) => {
      const { code, stdout, stderr } = await broker.run(['topic', ...args])
      return [code, stdout, stderr] as const
    }
    expect(await topic('create', 'a', 'b', 'a')).toEqual([
      0,
      'created a partitions=1\ncreated b partitions=1\n',
      '',
    ])
    const taken = await topic('create', 'c', 'b')
    expect(taken).toEqual([
      1,
      '',
      expect.stringContaining('no topics were created: b already exist'),
    ])
    const wrong = await topic('create', 'c', 'd', '--config', 'retention=1')
    expect(wrong).toEqual([1, '', expect.stringContaining('INVALID_CONFIG')])
    expect((await topic('create', 'c', 'no/name'))[0]).toBe(1)
    const json = await topic('create', 'b', 'c', '--if-not-exists', '--format', 'json')
    const created = linesOf(json[1]).map(line => JSON.parse(line) as { created: boolean })
    expect(created).toMatchObject([
      { topic: 'b', created: false },
      { topic: 'c', created: true },
    ])
    const missing = await topic('delete', 'a', 'typo', 'c')
    expect(missing).toEqual([1, '', expect.stringContaining('no topics were deleted: typo')])
    expect(await topic('delete', 'a', 'b', 'c')).toEqual([
      0,
      'deleted a\ndeleted b\ndeleted c\n',
      '',
    ])
  })

  it('accepts settings with units and lists the valid forms on error', async () => {
    const broker = await startBroker()
    const create = (...config: string[]) =>
      broker.run(['topic', 'create', 'timed', ...config.flatMap(each => ['--config', each])])
    for (const [typo, forms] of [
      ['retention.ms=1day', '30s, 5m'],
      ['retention.bytes=10G', '10MiB'],
    ] as const) {
      const { code, stderr } = await create(typo)
      expect(code).toBe(1)
      expect(stderr).toContain(typo)
      expect(stderr).toContain(forms)
    }
    expect((await create('retention.ms=1d', 'retention.bytes=10GiB')).code).toBe(0)
    const { stdout } = await broker.run(['topic', 'describe', 'timed'])
    expect(stdout).toContain('retention.ms=86400000')
    expect(stdout).toContain(`retention.bytes=${10 * 2 ** 30}`)
    await broker.run(['topic', 'alter', 'timed', '--config', 'retention.ms=-1'])
    expect((await broker.run(['topic', 'describe', 'timed'])).stdout).toContain('retention.ms=-1')
  })

  it('trims by offset, time and end, with --dry-run', async () => {
    const broker = await startBroker()
    await broker.run(['topic', 'create', 'old', '--partitions', '2'])
    await broker.run(['produce', 'old', '-p', '0'], { input: 'a\nb\nc\n' })
    const trim = (...args: string[]) => broker.run(['topic', 'trim', 'old', ...args])
    const vague = await trim('--before', '2')
    expect([vague.code, codeOf((await trim('--before', '2', '--format', 'json')).stderr)]).toEqual([
      2,
      'USAGE',
    ])
    const dry = await trim('--before', '-1', '--dry-run')
    expect(dry.stdout).toBe(
      'PARTITION  START  WOULD DELETE\n        0      2             2\n        1      0             0\n',
    )
    const json = await trim('--before', '2', '--partition', '0', '--format', 'json')
    expect(JSON.parse(json.stdout)).toEqual({
      topic: 'old',
      dryRun: false,
      partitions: [{ partition: 0, startOffset: 2, deleted: 2 }],
    })
    expect((await trim('--before', 'end')).stdout).toContain('        0      3        1\n')
    const none = await broker.run(['consume', 'old', '-e'])
    expect(none.stdout).toBe('')
    const beyond = await trim('--before', '9', '--partition', '0', '--format', 'json')
    expect(codeOf(beyond.stderr)).toBe('OFFSET_OUT_OF_RANGE')
    const looked = await trim('--before', '9', '--partition', '0', '--dry-run', '--format', 'json')
    expect([looked.code, codeOf(looked.stderr)]).toEqual([1, 'OFFSET_OUT_OF_RANGE'])
  })

  it('names an unknown topic and suggests listing topics', async () => {
    const broker = await startBroker()
    for (const args of [
      ['topic', 'delete', 'nosuch'],
      ['topic', 'alter', 'nosuch', '--partitions', '3'],
      ['consume', 'nosuch'],
    ]) {
      const { code, stderr } = await broker.run(args)
      expect(code).toBe(1)
      expect(stderr).toContain('UNKNOWN_TOPIC: topic nosuch does not exist')
      expect(stderr).toContain('`logloom topic list`')
    }
    const config = await broker.run(['topic', 'create', 'a', '--config', 'retention=1'])
    expect(config.stderr).toContain('use retention.bytes, retention.ms')
  })

  it('can be read as of a log position or a time', async () => {
    const broker = await startBroker()
    await broker.run(['produce', 'past'], { input: 'a\nb\n' })
    const described = await broker.run(['log', 'describe', '--format', 'json'])
    const { tail } = JSON.parse(described.stdout) as { tail: number }
    const time = new Date().toISOString()
    await broker.run(['produce', 'past'], { input: 'c\n' })
    const consume = (...args: string[]) => broker.run(['consume', 'past', ...args])
    expect((await consume('--as-of', String(tail))).stdout).toBe('a\nb\n')
    expect((await consume('--as-of', String(tail), '-o', '-1')).stdout).toBe('b\n')
    expect((await consume('--as-of', time)).stdout).toBe('a\nb\n')
    expect((await consume('--as-of', time, '--until', '@-0s')).stdout).toBe('a\nb\n')
    expect((await consume('--as-of', '2999-01-01')).stderr).toContain('is in the future')
    expect((await consume('-e')).stdout).toBe('a\nb\nc\n')
    const beyond = await consume('--as-of', '1000000', '--format', 'json')
    expect([beyond.code, codeOf(beyond.stderr)]).toEqual([1, 'OFFSET_OUT_OF_RANGE'])
    expect((await consume('--as-of', '1', '-g', 'g')).code).toBe(2)
  })

  it('rejects invalid requests with an error code', async () => {
    const broker = await startBroker()
    await broker.run(['topic', 'create', 'here'])
    const cases: readonly (readonly [readonly string[], string])[] = [
      [['create', 'here'], 'TOPIC_EXISTS'],
      [['create', 'a/b'], 'INVALID_TOPIC_NAME'],
      [['create', 'many', '--partitions', '1000000000'], 'INVALID_PARTITIONS'],
      [['create', 'odd', '--config', 'no.such.key=1'], 'INVALID_CONFIG'],
      [['describe', 'gone'], 'UNKNOWN_TOPIC'],
      [['delete', 'gone'], 'UNKNOWN_TOPIC'],
      [['alter', 'gone', '--config', 'max.message.bytes=1024'], 'UNKNOWN_TOPIC'],
      [['alter', 'here', '--partitions', '1'], 'INVALID_PARTITIONS'],
    ]
    for (const [args, expected] of cases) {
      const { code, stderr } = await broker.run(['topic', ...args, '--format', 'json'])
      expect([args, code, codeOf(stderr)]).toEqual([args, 1, expected])
    }
    const again = await broker.run(['topic', 'create', 'here', '--if-not-exists'])
    expect(again.stdout).toBe('exists here partitions=1\n')
  })
})
