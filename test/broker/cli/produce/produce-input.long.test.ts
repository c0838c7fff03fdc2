// Input options of `logloom produce`: JSON, whole files, delimiters, headers and tombstones.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { linesOf, start, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

interface JsonRecord {
  readonly topic: string
  readonly key: unknown
  readonly value: unknown
  readonly headers: Readonly<Record<string, unknown>>
}

const binary = Uint8Array.from({ length: 256 }, (_, i) => 255 - i)

describe('logloom produce', () => {
  it('copies a topic exactly from the JSON output of consume', async () => {
    const broker = await startBroker()
    await broker.run(['topic', 'create', 'source', 'copy', '--partitions', '3'])
    const client = await connect(broker.url)
    const producer = client.producer()
    const records = [
      { key: 'k', value: 'plain' },
      { key: null, value: '' },
      { key: '', value: null },
      { key: binary, value: binary },
      { key: 'é\u2028', value: '\ufeff{"base64":"AA=="}\r\n\u0000' },
      { key: 'repeated', value: 'v', headers: [['h', '1'] as const, ['h', binary] as const] },
      // An object would reorder these names.
      { key: 'numbers', value: 'v', headers: [['10', 'a'] as const, ['2', 'b'] as const] },
      { key: 'odd', value: 'v', headers: [['__proto__', ''] as const, ['a,b=c', 'x'] as const] },
      { key: 'old', value: 'v', timestamp: 1 },
      { key: 'large', value: 'x\n'.repeat(200_000) },
    ]
    for (const [i, record] of records.entries())
      await producer.send('source', record, { partition: i % 3 })
    const read = async (topic: string): Promise<ReadonlyMap<string, unknown>> => {
      const found = new Map<string, unknown>()
      for await (const record of client.read(topic, {
        from: 'beginning',
        until: 'end',
        as: 'bytes',
      }))
        found.set(`${record.partition}@${record.offset}`, [
          record.timestamp,
          record.key,
          record.value,
          record.headers,
        ])
      return found
    }
    const { stdout } = await broker.run(['consume', 'source', '-e', '--format', 'json'])
    expect(linesOf(stdout)).toHaveLength(records.length)
    const { code, stderr } = await broker.run(['produce', 'copy', '--input', 'json'], {
      input: stdout,
    })
    expect([code, stderr]).toEqual([0, expect.stringMatching(/^produced 10 records/)])
    const source = await read('source')
    expect(source.size).toBe(records.length)
    expect(await read('copy')).toEqual(source)
    // Fewer partitions require --repartition.
    await broker.run(['topic', 'create', 'one'])
    const refused = await broker.run(['produce', 'one', '--input', 'json'], { input: stdout })
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining('--repartition')])
    const again = ['produce', 'one', '--input', 'json', '--repartition']
    expect((await broker.run(again, { input: stdout })).code).toBe(0)
    await client.close()
  })

  it('names the line and field of an invalid JSON record', async () => {
    const broker = await startBroker()
    for (const [input, said] of [
      [
        '{"value":"a"}\n{"vaule":"b"}',
        'line 2: unknown field "vaule"; 1 record was already written',
      ],
      ['{"key":"a"}', 'line 1: missing field "value"'],
      ['{"value":{"base64":"?"}}', 'line 1: value is not base64'],
      ['{"value":"a","timestamp":"soon"}', 'line 1: timestamp "soon" is not a valid time'],
      ['{"value":"a","headers":{"a":5}}', 'line 1: header values must be strings'],
      ['[{"value":"a"}]', 'line 1 is not a JSON object'],
    ] as const) {
      const { code, stderr } = await broker.run(['produce', 'json', '--input', 'json'], { input })
      expect([code, stderr]).toEqual([1, expect.stringContaining(said)])
    }
  })

  it('counts only stored records as written after its key is revoked', async () => {
    const broker = await startBroker({
      args: ['--authentication', 'required', '--super-users', 'User:ann'],
    })
    const env = { LOGLOOM_TOKEN: readFileSync(join(broker.data, 'admin.token'), 'utf8').trim() }
    const created = await broker.run(['token', 'create', '--principal', 'User:ann'], { env })
    const key = created.stdout.trim()
    await broker.run(['topic', 'create', 'notes'], { env })
    const producer = start(['produce', 'notes', '--url', broker.url], {
      env: { LOGLOOM_TOKEN: key },
    })
    producer.child.stdin.write('a\n')
    await broker.run(['consume', 'notes', '-n', '1'], { env })
    await broker.run(['token', 'revoke', key.split('_')[1] ?? ''], { env })
    await broker.until((_, stderr) => stderr.includes('authentication failed'))
    expect((await broker.run(['consume', 'notes', '-e'], { env })).stdout).toBe('a\n')
    producer.child.stdin.end('b\n')
    const { code, stderr } = await producer.exited
    // The second message is for a record that was enqueued before the producer learned of the rejection.
    expect([code, stderr]).toEqual([
      1,
      expect.stringMatching(/1 record was already|produced 1 of 2/),
    ])
  })

  it('splits at other delimiters, and adds keys, headers and tombstones', async () => {
    const broker = await startBroker()
    const produce = async (input: string | Uint8Array, ...args: string[]): Promise<void> => {
      const { code, stderr } = await broker.run(['produce', 'mixed', ...args], { input })
      expect([code, stderr]).toEqual([0, expect.stringMatching(/^produced /)])
    }
    await produce('a\r\n\0b', '-D', String.raw`\0`, '-k', 'all', '-H', 'h=1', '-H', 'h=2=3')
    await produce('k\tv||k2\t||', '-D', '||', '-K', String.raw`\t`, '-Z')
    // An unknown escape in -K is literal.
    await produce('C:\\dir\n', '-K', '\\')
    const file = join(temporaryDirectory(), 'photo')
    writeFileSync(file, binary)
    await produce('from stdin\n', '--file', file, '-', '-k', 'file')
    const { stdout } = await broker.run(['consume', 'mixed', '-e', '--format', 'json'])
    const found = linesOf(stdout).map(line => JSON.parse(line) as JsonRecord)
    expect(found.map(({ key, value }) => [key, value])).toEqual([
      ['all', 'a\r\n'],
      ['all', 'b'],
      ['k', 'v'],
      ['k2', null],
      ['C:', 'dir'],
      ['file', { base64: Buffer.from(binary).toString('base64') }],
      ['file', 'from stdin\n'],
    ])
    expect(found[0]).toMatchObject({
      headerList: [
        ['h', '1'],
        ['h', '2=3'],
      ],
    })
  })

  it('rejects conflicting options and missing files before writing', async () => {
    const broker = await startBroker()
    const file = join(temporaryDirectory(), 'none')
    for (const args of [
      ['--input', 'json', '-K', ':'],
      ['--input', 'json', '-Z'],
      ['--repartition'],
      ['--file', file, '-D', ','],
      ['-k', 'a', '--key-field', 'b'],
      ['-D', String.raw`\q`],
      ['-H', 'nameless'],
      ['--file', '-', file],
    ]) {
      const { code, stderr } = await broker.run(['produce', 'never', ...args], { input: 'x' })
      expect([code, stderr], args.join(' ')).toEqual([2, expect.stringContaining('USAGE')])
    }
    expect((await broker.run(['topic', 'list', '--format', 'json'])).stdout).toBe('{"topics":[]}\n')
  })
})
