// Runs the Python programs of the guide for plain WebSocket clients, across rebalances and restarts of the broker.
//
// Areas: docs/develop, broker/kafka

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../client/index.ts'
import { freePort } from '../harness/free-port.ts'
import { startBrokerProcess } from '../support/broker-process.ts'
import { readPages } from '../support/docs/pages.ts'
import { withDirectory } from '../support/temp-directory.ts'
import { until } from '../support/until.ts'

const tools = process.env['LOGLOOM_TEST_DOCS']
const isSkipped = tools === undefined && process.env['CI'] !== 'true'
const linesPerStep = 100

function saveSamples(directory: string): void {
  const page = readPages().find(({ name }) => name === 'docs/develop/websocket.md')
  for (const { text } of page?.blocks ?? [])
    writeFileSync(join(directory, /^# (\w+\.py)\n/.exec(text)?.[1] as string), text)
}

function startPython(cwd: string, url: string, ...args: readonly string[]) {
  const child = spawn(`${tools}/venv/bin/python`, args, {
    cwd,
    env: { LOGLOOM_URL: url, PYTHONUTF8: '1' },
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text: string) => (output[name] += text))
  /** @throws if it has crashed */
  const lines = (): string[] => {
    if (output.stderr.includes('Traceback')) throw new Error(output.stderr)
    return output.stdout.split('\n').slice(0, -1)
  }
  return { child, output, lines, exited: once(child, 'close').then(([code]: unknown[]) => code) }
}

it.skipIf(isSkipped)('delivers each record once (needs LOGLOOM_TEST_DOCS)', () =>
  withDirectory(async directory => {
    saveSamples(directory)
    const options = { data: join(directory, 'data'), port: await freePort() }
    let broker = await startBrokerProcess(options)
    onTestFinished(() => void broker.child.kill('SIGKILL'))
    const client = await connect(broker.url)
    onTestFinished(() => client.close({ timeoutMs: 0 }))
    const python = (...args: string[]) => startPython(directory, broker.url, ...args)
    const subscriber = python('subscribe.py', '0')
    await until(
      () => subscriber.output.stderr.includes('UNKNOWN_TOPIC') || subscriber.lines().length > 0,
    )
    const [producer, first] = [python('produce.py'), python('consume.py')]
    const members = [first]
    const consumed = (): string[] => members.flatMap(each => each.lines())
    const sent: string[] = []
    const send = (): void => {
      for (let i = 0; i < linesPerStep; i++) {
        sent.push(`key${i % 23} €${sent.length}`)
        producer.child.stdin.write(`${sent.at(-1)}\n`)
      }
    }
    /** Causes the fault while records are being produced and consumed. */
    const during = async (fault: () => unknown): Promise<void> => {
      send()
      await until(() => consumed().length > sent.length - linesPerStep)
      await fault()
      send()
      await until(() => producer.lines().length === 0 && consumed().length >= sent.length)
    }
    const describeGroup = () => client.admin().describeGroup('billing')

    await during(async () => {
      members.push(python('consume.py'))
      await until(
        async () =>
          new Set((await describeGroup()).partitions.map(each => each.memberId)).size === 2,
      )
    })
    for (const signal of ['SIGKILL', 'SIGTERM'] as const)
      await during(async () => {
        await broker.kill(signal)
        broker = await startBrokerProcess(options)
      })
    const tooLarge = { key: 'large', value: 'x'.repeat(5_000_000) }
    await during(() =>
      client.producer({ compressionType: 'gzip' }).send('orders', tooLarge, { partition: 0 }),
    )
    await until(async () => (await describeGroup()).partitions.every(({ lag }) => lag === 0))
    first.child.kill('SIGINT')
    expect(await first.exited).toBe(0)
    expect((await describeGroup()).members).toHaveLength(1)
    await during(() => {})
    producer.child.stdin.end()
    expect(await producer.exited).toBe(0)

    const stored: string[] = []
    for await (const { partition, offset, value } of client.read('orders', {
      from: 'beginning',
      until: 'end',
    }))
      if (value !== tooLarge.value) stored.push(`${partition} ${offset} ${String(value)}`)
    const byKey = (lines: readonly string[]): string[] =>
      lines.toSorted((a, b) => Number.parseInt(a.slice(3), 10) - Number.parseInt(b.slice(3), 10))
    expect(byKey(stored.map(line => line.replace(/^\d+ \d+ /, '')))).toEqual(byKey(sent))
    expect(consumed().sort()).toEqual(stored.toSorted())
    for (const member of members) expect(member.lines().length).toBeGreaterThan(0)
    await expect.poll(subscriber.lines).toEqual(stored.filter(line => line.startsWith('0 ')))
    expect(subscriber.output.stderr).toContain('skipping: the record at offset')
    const oversized = python('produce.py')
    oversized.child.stdin.end('x'.repeat(20_000_000))
    expect([await oversized.exited, oversized.output.stderr]).toEqual([
      1,
      expect.stringMatching(/1009/),
    ])
    await broker.kill('SIGKILL')
  }),
)
