// A broker process with a wrong clock follows it, but deletes nothing until the wait ends.
//
// Areas: broker/core/engine/time, broker/core/state/time

import { cpSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect, it } from 'vitest'
import { type Client } from '../../../client/index.ts'
import { connectToAnyRelease } from '../../compatibility/upgrade/connect-any-release.ts'
import { withRelease } from '../../compatibility/upgrade/releases.ts'
import { cliPath, runCli, startBrokerProcess } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const dayMs = 86_400_000
const records = 20

/** A data directory, and the clocks that its broker sees. */
class Machine {
  url = ''
  /** It is added to the uptime of the next process. */
  uptimeDays = 0
  private readonly directory = temporaryDirectory()
  private data = join(this.directory, 'data')
  private readonly file = join(this.directory, 'clocks.json')

  /** `passedDays` also advance the monotonic clock. */
  setClock(days: number, passedDays = 0): void {
    writeFileSync(`${this.file}.new`, JSON.stringify([days * dayMs, passedDays * dayMs]))
    renameSync(`${this.file}.new`, this.file)
  }

  readonly savedTime = (): string => readFileSync(join(this.data, 'clock.json'), 'utf8')

  /** Continues on a copy of the data directory. */
  restoreCopy(): void {
    const copy = join(this.directory, 'copy')
    cpSync(this.data, copy, { recursive: true, filter: path => !basename(path).startsWith('LOCK') })
    this.data = copy
  }

  reboot(): void {
    const file = join(this.data, 'clock.json')
    writeFileSync(file, readFileSync(file, 'utf8').replace('"boot":"', '"boot":"other '))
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
      performance.now = () => monotonic() + offsets[1]
      const os = require('os'), { uptime } = os
      os.uptime = () => uptime() + ${this.uptimeDays * 86_400}
      require('module').syncBuiltinESMExports()`,
    )
    const env = { NODE_OPTIONS: `--require ${module}` }
    const args = ['--retention-check-interval-ms', '20']
    const broker = await startBrokerProcess({ data: this.data, cli, env, args })
    this.url = broker.url
    const client = await connectToAnyRelease(broker.url)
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

const waits = /^ok: check that the clock is right.*deletion by age waits/

/** Writes data of each kind that lasts for `ttlMs`. */
async function add(client: Client, name: string, ttlMs: number): Promise<void> {
  await client.admin().createTable('rows', { ifNotExists: true })
  await client.table('rows').put(name, 'x', { ttlMs })
  await client.stream(name).create({ ttlMs })
  await client.jobs('mail').add('', { id: name, delayMs: ttlMs })
}

/** The kinds that reads find, without restarting a TTL. */
async function find(client: Client, name: string): Promise<string> {
  const { done } = await client.admin().listStreams(name).next()
  const found = [
    (await client.table('rows').get(name)) && 'row',
    !done && 'stream',
    (await client.jobs('mail').get(name))?.state === 'scheduled' && 'job',
  ]
  return found.filter(Boolean).join()
}

it.each([
  ['reboot', 30],
  ['restart', 30],
  ['reboot', -20_000],
])('a %s with a clock %d days ahead loses nothing once that is corrected', async (how, days) => {
  const machine = new Machine()
  await machine.run(0, async client => {
    await fill(client)
    await add(client, 'day', dayMs)
    // These end just after the jump, among new ones.
    await add(client, 'month', 30 * dayMs + 3000)
  })
  if (how === 'reboot') machine.reboot()
  await machine.run(days, async client => {
    expect(await machine.health()).toMatch(/^ok: check that the clock is right/)
    let watched: string[] = []
    const watching = (async () => {
      for await (const { rows } of client.table('rows').watch()) watched = [...rows.keys()]
    })()
    await add(client, 'new', dayMs)
    await add(client, 'short', 3000)
    await expect.poll(() => find(client, 'short')).toBe('')
    await expect.poll(() => watched).toEqual(days > 0 ? ['new'] : ['day', 'month', 'new'])
    expect(await find(client, 'day')).toBe(days > 0 ? 'job' : 'row,stream,job')
    expect(await kept(client)).toBe(records)
    machine.setClock(0)
    await expect.poll(machine.health).toBe('ok')
    for (const name of ['day', 'month', 'new'])
      expect(await find(client, name)).toBe('row,stream,job')
    await expect.poll(() => watched).toEqual(['day', 'month', 'new'])
    const daysUntil = (time = 0): number => (time - Date.now()) / dayMs
    await expect
      .poll(async () => daysUntil((await client.jobs('mail').get('new'))?.dueAt))
      .toBeCloseTo(1)
    await expect
      .poll(async () => daysUntil((await client.table('rows').get('new'))?.expiresAt))
      .toBeCloseTo(1)
    expect(await kept(client)).toBe(records)
    await client.close()
    await watching
  })
})

it('after a month off, schedules wait for minutes, and deletion for a day of running time', async () => {
  const machine = new Machine()
  await machine.run(-30, async client => {
    await fill(client)
    await add(client, 'week', 7 * dayMs)
  })
  machine.reboot()
  await machine.run(0, async client => {
    expect(await runCli(['health', '--wait', '2', '--url', machine.url])).toMatchObject({ code: 0 })
    await fill(client, 'new')
    expect(await find(client, 'week')).toBe('job')
    machine.setClock(0.003, 0.003)
    await expect.poll(() => find(client, 'week')).toBe('')
  })
  machine.uptimeDays = 2
  await machine.run(2, async client => {
    expect(await machine.health()).toMatch(waits)
    expect([await kept(client), await count(client, 'rows')]).toEqual([records, 1])
    machine.setClock(3, 1)
    await expect.poll(machine.health).toBe('ok')
    expect([await kept(client), await kept(client, 'new')]).toEqual([0, records])
    await expect.poll(() => count(client, 'rows')).toBe(2)
  })
})

it('writes treat an expired row as absent during the wait, which a confirmation ends', async () => {
  const machine = new Machine()
  await machine.run(-30, async client => {
    await fill(client)
    for (const name of ['a', 'b', 'c']) await add(client, name, dayMs)
    await client.stream('a').append('kept')
  })
  machine.reboot()
  await machine.run(0, async client => {
    const rows = client.table('rows')
    await expect(rows.put('a', 'y', { ifRevision: 0 })).rejects.toMatchObject({ code: 'CONFLICT' })
    await rows.put('a', 'y', { ifRevision: null })
    await client.transaction(async tx => {
      const keys: string[] = []
      for await (const { key } of tx.list(rows)) keys.push(key)
      tx.put(rows, 'keys', keys.join())
    })
    expect((await rows.get('keys'))?.value).toBe('a')
    await client.stream('a').create({ ttlMs: dayMs, ifNotExists: true })
    const wrong = client.admin().confirmTime(Date.now() - dayMs)
    await expect(wrong).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    expect(await kept(client)).toBe(records)
    expect(await runCli(['log', 'confirm-time', '--url', machine.url])).toMatchObject({ code: 0 })
    expect([await machine.health(), await kept(client)]).toEqual(['ok', 0])
    await expect.poll(() => find(client, 'b')).toBe('')
    expect(await client.admin().listStreams('a').next()).toMatchObject({ value: { endOffset: 1 } })
  })
})

it('a transaction checks a range with more expired rows than its limit', async () => {
  const machine = new Machine()
  await machine.run(-1, async client => {
    await client.admin().createTable('rows')
    const rows = client.table('rows')
    await Promise.all(
      Array.from({ length: 1500 }, (_, i) => rows.put(`${i}`, 'x', { ttlMs: dayMs / 2 })),
    )
  })
  machine.reboot()
  await machine.run(0, async client => {
    const rows = client.table('rows')
    let attempts = 0
    await client.transaction(async tx => {
      const keys: string[] = []
      for await (const { key } of tx.list(rows)) keys.push(key)
      if (attempts++ === 0) await rows.put('phantom', 'x')
      tx.put(rows, 'keys', keys.join())
    })
    expect([attempts, (await rows.get('keys'))?.value]).toEqual([2, 'phantom'])
    expect(await count(client, 'rows')).toBe(1502)
  })
})

it('a quick reboot after idle hours needs no wait', async () => {
  const machine = new Machine()
  await machine.run(0, async client => {
    await fill(client)
    const saved = machine.savedTime()
    machine.setClock(0.2, 0.2)
    await expect.poll(machine.savedTime).not.toBe(saved)
  })
  machine.reboot()
  await machine.run(0.201, async () => expect(await machine.health()).toBe('ok'))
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
      expect(await machine.health()).toMatch(/^ok: .*its jump back/)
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
      await client.admin().alterTopic('new', { 'retention.ms': '1ms' })
      await expect.poll(() => count(client, 'new')).toBe(0)
      expect(await kept(client)).toBe(records)
    })
  }))

it('keeps the expired records of an old copy that is restored without a reboot', async () => {
  const machine = new Machine()
  await machine.run(0, client => fill(client))
  machine.restoreCopy()
  machine.uptimeDays = 8
  await machine.run(8, async client => {
    expect(await machine.health()).toMatch(waits)
    expect(await kept(client)).toBe(records)
  })
})
