// The mistakes of docs/operate/undo.md are undone with the commands that `logloom history` prints, while a client keeps
// writing, on one disk and on three nodes. The broker trims eagerly, so that only the default window keeps
// the records.

// Areas: broker/core/engine/undo, broker/service/undo

import { describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import type { HistoryDescription } from '../../../../wire/responses/history.ts'
import { run, start, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

const eagerFlags = ['--reclaim-bytes-min=64KiB', '--retention-check-interval-ms=100']
const lines = (count: number): string =>
  Array.from({ length: count }, (_, i) => `${i}`.padEnd(200, '.')).join('\n')

const deployments: Record<string, () => Promise<string>> = {
  'one disk': async () => (await startBroker({ args: eagerFlags })).url,
  async 'three nodes'() {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll(() => ({ reclaimBytesMin: 64 << 10, retentionCheckIntervalMs: 100 }))
    const brokers = [...nodes.running.values()]
    await until(() => brokers.every(({ broker }) => broker.health().problems.length === 0))
    return brokers.map(({ url }) => url).join(',')
  },
}

function operate(url: string) {
  const logloom = async (args: readonly string[], input = ''): Promise<string> => {
    const { code, stdout, stderr } = await run([...args, '--url', url], { input })
    expect({ args, code, stderr }).toMatchObject({ code: 0 })
    return stdout
  }
  const undoCommands = async (): Promise<readonly string[][]> => {
    const { events } = JSON.parse(
      await logloom(['history', '--format', 'json']),
    ) as HistoryDescription
    return (events[0]?.undo ?? []).map(command => command.split(' ').slice(1))
  }
  /** @returns the name under which the data is back */
  const undo = async (): Promise<string> => {
    let output = ''
    for (const args of await undoCommands()) output = await logloom([...args, '--format', 'json'])
    return (JSON.parse(output) as { topics: { topic: string }[] }).topics[0]?.topic ?? ''
  }
  return { logloom, undo, undoCommands }
}

/** @returns a function that stops writing, and resolves with the number of acknowledged records */
function keepWriting(client: Client): () => Promise<number> {
  const stopped = new AbortController()
  const writing = (async () => {
    let count = 0
    for (const producer = client.producer({ lingerMs: 20 }); !stopped.signal.aborted; count++)
      await producer.send('traffic', { value: `${count}` })
    return count
  })()
  return () => {
    stopped.abort()
    return writing
  }
}

describe.each(Object.entries(deployments))('on %s', (_, deploy) => {
  it('a deletion, a wrong retention, an UPDATE without WHERE and a cleared queue are undone', async () => {
    const url = await deploy()
    const { logloom, undo } = operate(url)
    const client = await connect(url.split(','))
    onTestFinished(() => client.close())
    const recordsOf = async (name: string) =>
      (await client.admin().listTopics()).find(({ topic }) => topic === name)?.records
    const stopWriting = keepWriting(client)

    await logloom(['produce', 'orders'], lines(5000))
    await logloom(['topic', 'delete', 'orders'])
    expect(await undo()).toBe('orders')
    expect(await logloom(['consume', 'orders', '-o', 'beginning', '-n', '5000'])).toBe(
      `${lines(5000)}\n`,
    )

    await logloom(['topic', 'alter', 'orders', '--config', 'retention.ms=7ms'])
    await until(async () => (await recordsOf('orders')) === 0)
    expect(await recordsOf(await undo())).toBe(5000)
    expect((await client.admin().describeTopic('orders')).config).toEqual({})

    await logloom([
      'sql',
      'create table stock (sku int primary key, n int); insert into stock select i, i from range(500) t(i)',
    ])
    await logloom(['sql', 'update stock set n = 0'])
    const sum = await logloom([
      'sql',
      `select sum(n)::int as n from ${await undo()}`,
      '--format',
      'json',
    ])
    expect(sum).toContain('124750')

    for (let i = 0; i < 20; i++) await client.jobs('mail').add(i)
    await logloom(['job', 'clear', 'mail', '--yes'])
    expect(await client.jobs(await undo()).counts()).toMatchObject({ waiting: 20, paused: true })

    const written = await stopWriting()
    expect(await recordsOf('traffic')).toBe(written)
  }, 180_000)
})

it('a restore resumes after kill -9 of the command and of the broker', async () => {
  const first = await startBroker({ args: [...eagerFlags, '--history-ms=24h'] })
  const { logloom, undoCommands } = operate(first.url)
  const client = await connect(first.url)
  onTestFinished(() => client.close())
  await logloom(['produce', 'orders'], lines(300_000))
  await logloom(['topic', 'delete', 'orders'])
  const [command = []] = await undoCommands()
  const args = [...command, '--temp-dir', temporaryDirectory(), '--format', 'json']
  const killed = start([...args, '--url', first.url])
  // The name is reserved from the first write on.
  const isStarted = async (): Promise<boolean> =>
    (await client.admin().listTopics()).length > 0 ||
    (await logloom(['snapshot', 'unfinished'])).includes('MiB')
  await until(isStarted, 120_000)
  killed.child.kill('SIGKILL')
  await first.stop('SIGKILL')
  await startBroker({
    data: first.data,
    port: first.port,
    args: [...eagerFlags, '--history-ms=24h'],
  })
  expect(JSON.parse(await logloom(args))).toMatchObject({ topics: [{ records: 300_000 }] })
  expect(await client.admin().listTopics()).toMatchObject([{ topic: 'orders', records: 300_000 }])
  expect(await logloom(['snapshot', 'unfinished', '--format', 'json'])).toContain('[]')
}, 240_000)
