// A broker process with a wrong clock deletes nothing and reports it, and an operator can set log time.

import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import { withRelease } from '../../../compatibility/upgrade/releases.ts'
import { temporaryDirectory } from '../../../support/broker/cli/cli-process.ts'
import { cliPath, runCli, startBrokerProcess } from '../../../support/broker-process.ts'

const dayMs = 86_400_000
const records = 20

/** A data directory, and the clocks that its broker sees. */
class Machine {
  url = ''
  private readonly directory = temporaryDirectory()
  private readonly data = join(this.directory, 'data')
  private readonly file = join(this.directory, 'clocks.json')

  /** `passedDays` also advance the monotonic clock. */
  setClock(days: number, passedDays = 0): void {
    writeFileSync(`${this.file}.new`, JSON.stringify([days * dayMs, passedDays * dayMs]))
    renameSync(`${this.file}.new`, this.file)
  }

  reboot(): void {
    rmSync(join(this.data, 'clock.json'))
  }

  /** Runs a broker whose clock is `days` ahead, and then kills it. */
  async run(days: number, use: (client: Client) => Promise<unknown>, cli = cliPath): Promise<void> {
    this.setClock(days)
    const module = join(this.directory, 'clocks.cjs')
    writeFileSync(
      module,
      `const read = () => JSON.parse(require('fs').readFileSync(${JSON.stringify(this.file)}))
      const wall = Date.now, monotonic = performance.now.bind(performance)
      let offsets = read()
      setInterval(() => { offsets = read() }, 50).unref()
      Date.now = () => wall() + offsets[0]
      performance.now = () => monotonic() + offsets[1]`,
    )
    const env = { NODE_OPTIONS: `--require ${module}` }
    const args = ['--retention-check-interval-ms', '20']
    const broker = await startBrokerProcess({ data: this.data, cli, env, args })
    this.url = broker.url
    const client = await connect(broker.url)
    try {
      await use(client)
    } finally {
      await client.close()
      await broker.kill('SIGKILL')
    }
  }

  readonly health = async (): Promise<string> => {
    const response = await fetch(`${this.url.replace('ws', 'http')}/health`)
    const { status, problems } = (await response.json()) as { status: string; problems: string[] }
    return [status, ...problems].join(': ')
  }
}

async function fill(client: Client, topic = 'old'): Promise<void> {
  for (let i = 0; i < records; i++) await client.producer().send(topic, { value: `${i}` })
}

async function count(client: Client, topic: string): Promise<number> {
  const { partitions } = await client.admin().describeTopic(topic)
  return partitions.reduce((sum, each) => sum + each.endOffset - each.startOffset, 0)
}

/** Counts after retention has enforced a size limit. */
async function kept(client: Client, topic = 'old'): Promise<number> {
  const config = { 'retention.bytes': '1' }
  await client.admin().createTopic('sized', { config, ifNotExists: true })
  await fill(client, 'sized')
  await expect.poll(() => count(client, 'sized')).toBe(1)
  return count(client, topic)
}

it.each(['restart', 'reboot'])(
  'a clock that is eight days ahead after a %s is ignored',
  async how => {
    const machine = new Machine()
    await machine.run(0, fill)
    for (const days of [8, 8, 0]) {
      if (how === 'reboot') machine.reboot()
      await machine.run(days, async client => {
        expect(await machine.health()).toMatch(
          days > 0 ? /^degraded: correct this machine's clock/ : /^ok$/,
        )
        expect(await kept(client)).toBe(records)
      })
    }
  },
)

it('a confirmation after a long downtime expires only what is old', async () => {
  const machine = new Machine()
  await machine.run(-30, fill)
  machine.reboot()
  await machine.run(0, client => fill(client, 'new'))
  await machine.run(0, async client => {
    const key = client.admin().createToken({ principal: 'User:ann', ttlMs: 1000 })
    await expect(key).rejects.toThrow('may be ahead')
    const wrong = client.admin().confirmTime(Date.now() - dayMs)
    await expect(wrong).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    expect(await kept(client)).toBe(records)
    expect(await runCli(['log', 'confirm-time', '--url', machine.url])).toMatchObject({ code: 0 })
    expect([await kept(client), await kept(client, 'new')]).toEqual([0, records])
  })
  await machine.run(0, async () => expect(await machine.health()).toBe('ok'))
})

it('a weekend of downtime after an idle month needs no operator', async () => {
  const machine = new Machine()
  await machine.run(0, async client => {
    const tail = async (): Promise<number> => (await client.admin().describeLog()).tail
    const before = await tail()
    machine.setClock(30, 30)
    await expect.poll(tail).toBeGreaterThan(before)
  })
  machine.reboot()
  await machine.run(33, async client => {
    await client.admin().createTopic('old', { config: { 'retention.ms': String(dayMs) } })
    await fill(client)
    expect(await machine.health()).toMatch(/^ok: retention ignores the downtime/)
  })
  machine.reboot()
  await machine.run(36, async client => expect(await kept(client)).toBe(records))
  machine.reboot()
  await machine.run(36, async client => {
    expect(await kept(client)).toBe(records)
    machine.setClock(36.05, 0.05)
    await expect.poll(machine.health).toBe('ok')
    expect(await kept(client)).toBe(0)
  })
})

it('a log whose time 0.10.0 has moved ahead keeps its data, and can be recovered', () =>
  withRelease('0.10.0', async ({ cli }) => {
    const machine = new Machine()
    const before = async (client: Client): Promise<void> => {
      await fill(client)
      await client.admin().createTable('rows')
      await client.table('rows').put('old', 'x', { ttlMs: 7 * dayMs })
    }
    const ahead = async (client: Client): Promise<void> => {
      await fill(client, 'new')
      await client.table('rows').put('new', 'x', { ttlMs: 1000 })
      await client.jobs('ticks').repeat('tick', '', { everyMs: 1000 })
    }
    await machine.run(0, before, cli)
    machine.reboot()
    await machine.run(30, ahead, cli)
    await machine.run(0, async client => {
      const rows = client.table('rows')
      expect(await machine.health()).toMatch(/^degraded: .*log time is ahead/)
      expect(await kept(client)).toBe(records)
      expect(await rows.get('old')).toBeDefined()
      const ticks = await count(client, 'ticks')
      await client.admin().confirmTime(Date.now())
      expect(await machine.health()).toBe('ok')
      await expect.poll(() => count(client, 'ticks')).toBeGreaterThan(ticks)
      await expect.poll(() => rows.get('new')).toBeUndefined()
      expect(await rows.get('old')).toBeDefined()
      // An archive is valid only if its append times are in order.
      await fill(client, 'new')
      const file = join(temporaryDirectory(), 'whole.snapshot')
      for (const step of [['create'], ['restore', '--prefix', 'copy-']]) {
        expect(await runCli(['snapshot', ...step, file, '--url', machine.url])).toMatchObject({
          code: 0,
        })
      }
      await client.admin().alterTopic('new', { 'retention.ms': '1' })
      await expect.poll(() => count(client, 'new')).toBe(0)
      expect(await kept(client)).toBe(records)
    })
  }))
