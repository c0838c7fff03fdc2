// Selecting records with `logloom consume`: several topics, patterns and --until.

import { describe, expect, it } from 'vitest'
import {
  type BrokerUnderTest,
  linesOf,
  startBroker,
} from '../../../support/broker/cli/cli-process.ts'

async function withTopics(): Promise<BrokerUnderTest> {
  const broker = await startBroker()
  await broker.run(['produce', 'nums-a'], { input: '1\n2\n3\n4\n' })
  await broker.run(['produce', 'nums-b'], { input: '5\n6\n7\n8\n' })
  await broker.run(['produce', 'other'], { input: '{"a": 1}\n[1]\ntext\n"s"\nnull\n' })
  return broker
}

describe('logloom consume', () => {
  it('reads several topics, a pattern, and up to a stop position', async () => {
    const broker = await withTopics()
    const consumed = async (...args: string[]): Promise<string> => {
      const { code, stdout, stderr } = await broker.run(['consume', ...args])
      expect([code, stderr], args.join(' ')).toEqual([0, ''])
      return [...linesOf(stdout)].sort().join('')
    }
    expect(await consumed('nums-a', 'nums-b', '-e')).toBe('12345678')
    expect(await consumed('--pattern', 'nums-.*', '-e')).toBe('12345678')
    expect(await consumed('--pattern', 'nums-.*', '--until', '2')).toBe('1256')
    expect(await consumed('--pattern', 'nums-.*', '--until', '-1')).toBe('123567')
    expect(await consumed('nums-a', '--until', 'end')).toBe('1234')
    expect(await consumed('nums-a', '--until', 'beginning')).toBe('')
    expect(await consumed('nums-a', '--until', '@-1h')).toBe('')
    expect(await consumed('nums-a', '-o', '-2', '--until', '@+500ms')).toBe('34')
    expect(await consumed('--pattern', 'nums-.*', '-g', 'group', '-e')).toBe('12345678')
    expect(await consumed('nums-a', 'nums-b', '-q', 'queue', '-n', '8')).toBe('12345678')
  })

  it('waits for a future offset', async () => {
    const broker = await withTopics()
    const consuming = broker.run(['consume', 'nums-a', '-o', '3', '--until', '6'])
    await broker.run(['produce', 'nums-a'], { input: '5\n6\n7\n8\n' })
    expect((await consuming).stdout).toBe('4\n5\n6\n')
  })

  it('filters by key, prefix and header, also up to a stop that only other keys reach', async () => {
    const broker = await startBroker()
    const produce = (input: string, ...args: string[]) =>
      broker.run(['produce', 't', '-K', ':', ...args], { input })
    await produce('a:1\nb:2\nab:3\n')
    await produce('a:4\nb:5\n', '-H', 'h=x')
    const consumed = async (...args: string[]): Promise<string> =>
      linesOf((await broker.run(['consume', 't', ...args])).stdout).join('')
    expect(await consumed('-e', '--key', 'a')).toBe('14')
    expect(await consumed('-e', '--key-prefix', 'a', '-o', '-2')).toBe('34')
    expect(await consumed('-e', '-H', 'h=x')).toBe('45')
    expect(await consumed('--key', 'a', '--until', '3')).toBe('1')
    expect(await consumed('--key', 'a', '--until', '@+500ms')).toBe('14')
    const waiting = consumed('--key', 'a', '--until', '7')
    await produce('a:6\nb:7\n')
    expect(await waiting).toBe('146')
    expect((await broker.run(['consume', 't', '--key', 'a', '-g', 'g'])).code).toBe(2)
  })

  it('embeds JSON values with --json-values and keeps text as strings', async () => {
    const broker = await withTopics()
    const args = ['consume', 'other', '-e', '--json-values']
    expect((await broker.run(args)).code).toBe(2)
    const { stdout } = await broker.run([...args, '--format', 'json'])
    const values = linesOf(stdout).map(line => (JSON.parse(line) as { value: unknown }).value)
    expect(values).toEqual([{ a: 1 }, [1], 'text', '"s"', 'null'])
    await broker.run(['produce', 'copy', '--input', 'json'], { input: stdout })
    expect((await broker.run(['consume', 'copy', '-e'])).stdout).toBe(
      '{"a": 1}\n[1]\ntext\n"s"\nnull\n',
    )
  })

  it('explains patterns if no topic matches', async () => {
    const broker = await withTopics()
    const { code, stderr } = await broker.run(['consume', '--pattern', 'nums*'])
    expect([code, stderr]).toEqual([1, expect.stringContaining("'orders-.*'")])
    const missing = await broker.run(['consume'])
    expect([missing.code, missing.stderr]).toEqual([2, expect.stringContaining("'topic'")])
  })
})
