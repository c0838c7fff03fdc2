// Decoding through a broker: the SDK, HTTP and the CLI, with the real decoder process.

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { connect, type EncodedRecord } from '../../../../client/index.ts'
import { linesOf, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { long } from '../../../support/broker/core/schemas/decode.ts'
import {
  avroRecord,
  framed,
  startMockRegistry,
} from '../../../support/broker/core/schemas/mock-registry.ts'

const noteSchema = { type: 'record', name: 'Note', fields: [{ name: 'text', type: 'string' }] }
const polling = { timeout: 60_000 }

async function setUp(hasRegistry = true) {
  const registry = await startMockRegistry()
  const url = registry.url.replace('//', '//user:hunter2@')
  const broker = await startBroker({
    args: ['--loglet', 'memory'],
    env: hasRegistry ? { LOGLOOM_SCHEMA_REGISTRY_URL: url } : {},
  })
  const client = await connect(broker.url)
  onTestFinished(async () => {
    await client.close({ timeoutMs: 0 })
    await registry.close()
  })
  const producer = client.producer()
  return {
    registry,
    broker,
    client,
    note: (text: string): Buffer => avroRecord(registry, noteSchema, { text }),
    write: (topic: string, records: readonly EncodedRecord[]) =>
      Promise.all(records.map(record => producer.send(topic, record, { partition: 0 }))),
    /** The JSON or the error of each value. */
    decode: async (...values: Uint8Array[]) => {
      const records = values.map(value => ({ key: null, value }))
      const results = await client.admin().decodeRecords('t', records, { timeoutMs: 120_000 })
      return results.map(({ value }) => value?.json ?? value?.error)
    },
    get: (path: string, accept = '*/*') =>
      fetch(`http://127.0.0.1:${broker.port}${path}`, { headers: { accept } }),
  }
}

function decoderPid(brokerPid: number): number {
  return Number(execFileSync('pgrep', ['-P', String(brokerPid), '-f', 'schemas/worker']))
}

function isRunning(pid: number): boolean {
  const table = execFileSync('ps', ['-A', '-o', 'pid=,stat=']).toString()
  return new RegExp(`^\\s*${pid} +[^Z ]`, 'm').test(table)
}

describe('a broker with a registry', () => {
  it('decodes in all modes and formats of consume, and over HTTP', async () => {
    const { registry, broker, client, note, write, get } = await setUp()
    const value = note('\u001b[2J\u009b')
    const guid = registry.schemas[0]?.guid ?? ''
    const header = Buffer.from(`01${guid.replaceAll('-', '')}`, 'hex')
    const key = framed(registry.register({ schema: '"long"' }), long(2n ** 63n - 1n))
    await write('t', [
      { key, value },
      { key: null, value: note('by GUID').subarray(5), headers: [['__value_schema_id', header]] },
      { key: Buffer.alloc(8), value: framed(99, [27]) },
      { key, value: null },
      { key: null, value: Buffer.from('{"plain":1}') },
    ])
    const consume = (...args: string[]) => broker.run(['consume', '--decode', '-n', '5', ...args])
    for (const mode of [['t'], ['t', '-g', 'g'], ['t', '-q', 'q'], ['--pattern', 't', '-g', 'p']]) {
      const { stdout, stderr } = await consume(...mode, '-f', String.raw`%k|%v|%S\n`)
      expect(linesOf(stdout)).toEqual([
        String.raw`"9223372036854775807"|{"text":"\u001b[2J\u009b"}|12`,
        '|{"text":"by GUID"}|8',
        String.raw`${String.raw`\x00`.repeat(8)}|\x00\x00\x00\x00c\x1b|6`,
        '"9223372036854775807"||-1',
        '|{"plain":1}|11',
      ])
      expect(linesOf(stderr)).toEqual([
        expect.stringContaining('t-0: cannot decode the value at offset 2: schema 99: not found'),
      ])
    }

    const keyed = { key: '9223372036854775807', keySchema: { type: 'AVRO', id: 2 } }
    const records = [
      { ...keyed, value: { text: '\u001b[2J\u009b' }, valueSchema: { type: 'AVRO', id: 1 } },
      { value: { text: 'by GUID' }, valueSchema: { type: 'AVRO', guid } },
      { value: '\0\0\0\0c\u001b', valueError: 'schema 99: not found in the registry' },
      { ...keyed, value: null },
      { value: { plain: 1 } },
    ]
    const parsed = (text: string): unknown[] =>
      linesOf(text).map(line => JSON.parse(line) as unknown)
    const { stdout } = await consume('t', '--format', 'json', '--json-values')
    expect(parsed(stdout)).toMatchObject(records)
    expect(stdout).not.toContain('\u009b')
    const path = '/topics/t/records?as=json&from=beginning'
    expect(await (await get(path)).json()).toMatchObject({ next: 5, records })
    expect(parsed(await (await get(path, 'application/x-ndjson')).text())).toMatchObject(records)
    let events = ''
    const stream = (await get(path, 'text/event-stream')).body as AsyncIterable<Uint8Array>
    for await (const chunk of stream)
      if ((events += Buffer.from(chunk).toString()).includes('{"plain":1}}\n')) break
    expect(parsed(events.match(/(?<=^data: ).*/gm)?.join('\n') ?? '')).toMatchObject(records)
    expect(await (await get('/topics/t/records')).text()).not.toContain('valueSchema')

    await client.admin().createTable('rows')
    await client.table('rows', { as: 'bytes' }).put(key, value)
    expect(await (await get('/tables/rows/rows?as=json')).json()).toMatchObject({
      rows: [records[0]],
    })
  })

  it('continues pages and requests that decoding expands beyond their size', async () => {
    const { registry, client, write, get, decode } = await setUp()
    const fields = [{ name: 'x'.repeat(100_000), type: 'int' }]
    const id = registry.register({ schema: JSON.stringify({ type: 'record', name: 'R', fields }) })
    const numbers = Array.from({ length: 60 }, (_, i) => i)
    const values = numbers.map(i => framed(id, long(i)))
    const numbersIn = (text: string): number[] => (text.match(/(?<=x":)\d+/g) ?? []).map(Number)
    expect(numbersIn((await decode(...values)).join())).toEqual(numbers)
    await client.admin().createTable('t')
    await write(
      't',
      values.map(value => ({ key: value.subarray(5), value })),
    )
    for (const [path, from] of [
      ['/topics/t/records', 'from'],
      ['/tables/t/rows', 'cursor'],
    ]) {
      const first = await (await get(`${path}?as=json`)).text()
      const { next } = JSON.parse(first) as { next: string }
      const second = await (await get(`${path}?as=json&${from}=${next}`)).text()
      expect([numbersIn(first).length, ...numbersIn(first + second)]).toEqual([42, ...numbers])
    }
    const bytes = registry.register({ schema: '"bytes"' })
    const [tooLarge, large] = await decode(
      ...[20, 9].map(mib => framed(bytes, Buffer.alloc(mib << 20))),
    )
    expect(tooLarge).toContain('writeFrameBytesMax')
    expect(large?.length).toBe((12 << 20) + 2)
  })

  it('confines bad records, bad schemas and random ids to their own results', async () => {
    const { registry, note, decode } = await setUp()
    const json = registry.register({ schema: '{}', schemaType: 'JSON' })
    const invalid = registry.register({ schema: 'message {', schemaType: 'PROTOBUF' })
    // Each 2 bytes of the payload become a message with 200 lists.
    const lists = Array.from({ length: 200 }, (_, i) => `repeated M f${i} = ${i + 1};`).join('')
    const greedy = registry.register({ schema: `message M { ${lists} }`, schemaType: 'PROTOBUF' })
    const values = [
      framed(json, '{ "n": 1.10,\n "m": 12345678901234567890 }'),
      framed(json, '1,"injected":2'),
      framed(invalid, [0]),
      framed(greedy, Buffer.alloc(200_001, Uint8Array.of(0, 10))),
      note('a'),
    ]
    const numbers = Array.from({ length: 20_000 }, (_, i) => framed(1000 + i, [0, 0, 0]))
    const startedAt = performance.now()
    const results = await decode(...values, ...numbers, note('b'))
    expect([...results.slice(0, 5), results.at(-1)]).toEqual([
      '{"n":1.10,"m":12345678901234567890}',
      expect.stringMatching(/^schema 1: .*JSON/),
      expect.stringMatching(/^schema 2: cannot parse it: line 1/),
      expect.stringMatching(/^schema 3: .*(heap limit|decodeTimeoutMs)/),
      '{"text":"a"}',
      '{"text":"b"}',
    ])
    expect(registry.requests.length).toBeLessThan(20 + (performance.now() - startedAt) / 100)
  })

  it('outlasts a hanging registry and a killed decoder, which ends with the broker', async () => {
    const { registry, broker, client, note, decode } = await setUp()
    expect(await decode(note('a'))).toEqual(['{"text":"a"}'])
    const pid = decoderPid(broker.pid)
    if (existsSync('/proc'))
      expect(readFileSync(`/proc/${pid}/environ`, 'utf8')).not.toMatch(/LOGLOOM|PATH/)

    const other = framed(registry.register({ schema: '"int"' }), [2])
    registry.intercept = () => true
    let hasFailed = false
    const hanging = decode(other).finally(() => {
      hasFailed = true
    })
    expect([await decode(note('b')), hasFailed]).toEqual([['{"text":"b"}'], false])
    process.kill(pid, 'SIGKILL')
    expect(await decode(note('c'))).toEqual(['{"text":"c"}'])
    expect(await hanging).toEqual(['schema 2: the registry did not respond within 5000 ms'])
    registry.intercept = undefined
    await expect.poll(() => decode(other), polling).toEqual(['1'])

    const described = await client.admin().describeBroker()
    expect(described.schemaRegistry).toBe(true)
    const restarted = decoderPid(broker.pid)
    const { stdout, stderr } = await broker.stop('SIGKILL')
    expect(stderr).toContain('cannot fetch a schema')
    expect(stdout + stderr + JSON.stringify(described)).not.toContain('hunter2')
    await expect.poll(() => isRunning(restarted), polling).toBe(false)
  })
})

it('a topic without a subject returns bytes, and --decode names the setting', async () => {
  const { broker, note, write, get } = await setUp(false)
  await write('t', [{ key: null, value: note('a') }])
  const page = (await (await get('/topics/t/records?as=json')).json()) as { records: unknown }
  expect(page.records).toEqual([
    {
      partition: 0,
      offset: 0,
      timestamp: expect.any(Number),
      key: null,
      headers: {},
      value: note('a').toString(),
    },
  ])
  const { code, stdout, stderr } = await broker.run(['consume', 't', '--decode', '-e'])
  expect([code, stdout]).toEqual([0, '\\x00\\x00\\x00\\x00\\x01\\x02a\n'])
  expect(stderr).toContain('schemaRegistryUrl')
})
