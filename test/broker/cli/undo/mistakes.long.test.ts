// The mistakes of docs/operate/undo.md are undone with the commands that `logloom history` prints, while a client keeps
// writing, on one disk and on three nodes. The broker trims eagerly, so that only the default window keeps
// the records.

// Areas: broker/core/engine/undo, broker/service/undo

import { describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import type { HistoryDescription } from '../../../../wire/responses/history.ts'
import { run, start, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { holdRestore, untilHeld } from '../../../support/broker/service/undo/held-restore.ts'
import { valuesOf } from '../../../support/broker/service/undo/undo-scene.ts'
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
  return { logloom, undo }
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
    expect([await undo(), await recordsOf('orders')]).toEqual(['orders', 5000])
    expect((await client.admin().describeTopic('orders')).config).toEqual({})

    await logloom([
      'sql',
      'create table stock (sku int primary key, n int); insert into stock select i, i from range(500) t(i)',
    ])
    await logloom(['sql', 'update stock set n = 0'])
    expect(await undo()).toBe('stock')
    const sum = await logloom(['sql', 'select sum(n)::int as n from stock', '--format', 'json'])
    expect(sum).toContain('124750')

    for (let i = 0; i < 20; i++) await client.jobs('mail').add(i)
    await logloom(['job', 'clear', 'mail', '--yes'])
    expect(await client.jobs(await undo()).counts()).toMatchObject({ waiting: 20, paused: true })

    const written = await stopWriting()
    expect(await recordsOf('traffic')).toBe(written)
  }, 180_000)
})

describe('a restore that is halfway done', () => {
  const args = [...eagerFlags, '--history-ms=24h']

  async function setUp() {
    const broker = await startBroker({ args })
    const client = await connect(broker.url)
    onTestFinished(() => client.close())
    const { before, release } = await holdRestore(broker, client)
    const restore = () => start(['restore', '--before', `${before}`, '--url', broker.url])
    const command = restore()
    const id = await untilHeld(client.admin())
    return { ...operate(broker.url), broker, client, command, id, release, restore }
  }

  it('continues after Ctrl-C, and the same command then succeeds', async () => {
    const { client, command, id, logloom, release, restore } = await setUp()
    command.child.kill('SIGINT')
    expect(await command.exited).toMatchObject({
      code: 130,
      stderr: expect.stringContaining(`\`logloom restore --cancel ${id}\` stops it`),
    })
    expect(await logloom(['restore', '--list'])).toMatch(/held +running +appending/)
    expect(await logloom(['history'])).toContain(`restore ${id} is running`)
    const again = restore()
    await release()
    expect(await again.exited).toMatchObject({ code: 0 })
    expect(await client.admin().listRestores()).toContainEqual(
      expect.objectContaining({ id, outcome: 'restored' }),
    )
    expect(await valuesOf(client, 'held')).toEqual(['old', 'new'])
  })

  it.each([
    ['while the command waits', false],
    ['and of the command', true],
  ])('continues after kill -9 of the broker, %s', async (_, killsCommand) => {
    const { broker, client, command, id, logloom, release } = await setUp()
    if (killsCommand) command.child.kill('SIGKILL')
    await broker.stop('SIGKILL')
    await startBroker({ data: broker.data, port: broker.port, args })
    await release()
    await expect
      .poll(() => client.admin().listRestores())
      .toMatchObject([{ id, outcome: 'restored' }])
    expect(await command.exited).toMatchObject({ code: killsCommand ? 'SIGKILL' : 0 })
    expect(await valuesOf(client, 'held')).toEqual(['old', 'new'])
    expect(await logloom(['snapshot', 'unfinished', '--format', 'json'])).toContain('[]')
  })

  it('is cancelled from another terminal, which fails the command', async () => {
    const { client, command, id, logloom, release } = await setUp()
    expect(await logloom(['restore', '--cancel', `${id}`])).toBe(`cancelled restore ${id}\n`)
    expect(await command.exited).toMatchObject({
      code: 4,
      stderr: expect.stringContaining(`restore ${id} was cancelled`),
    })
    await release()
    expect(await valuesOf(client, 'held')).toEqual(['new'])
    expect(await logloom(['snapshot', 'unfinished', '--format', 'json'])).toContain('[]')
  })
})
