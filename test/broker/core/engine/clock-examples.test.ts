// The tables of docs/internals/design/clock.md are what a standalone broker computes.

import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { FileLogletProvider } from '../../../../loglets/file/file-provider.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'

const page = readFileSync(
  new URL('../../../../docs/internals/design/clock.md', import.meta.url),
  'utf8',
)
const minuteMs = 60_000
const hourMs = 60 * minuteMs
const weekdays = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri']
const monday = Date.UTC(2027, 0, 4)

function parseTime(text: string): number {
  const [weekday = '', hours, minutes] = text.split(/[ :]/)
  const dayStart = monday + weekdays.indexOf(weekday) * 24 * hourMs
  return dayStart + Number(hours) * hourMs + Number(minutes) * minuteMs
}

function formatTime(time: number): string {
  const weekday = weekdays[Math.floor((time - monday) / (24 * hourMs))]
  return `${weekday} ${new Date(time).toISOString().slice(11, 16)}`
}

/** A broker whose clocks move only when a test moves them. */
class Machine {
  /** The table's rows so far. */
  table = ''
  private broker: Broker | undefined
  private monotonic = 0
  private wall = 0
  private readonly disk = new SimDisk()
  private readonly metaStore = new MemoryMetaStore()
  private readonly clock: Clock = {
    now: () => this.monotonic,
    wall: () => this.wall,
    sleep: (ms, signal) => nodeClock.sleep(ms, signal),
  }

  /** A broker without a clock store takes each start for a reboot. */
  async boot(time: string): Promise<void> {
    await this.stop()
    this.setClock(time)
    const { clock, disk, metaStore } = this
    const ports = { clock, disk, random: nodeRandom }
    const registry = new LogletRegistry([new FileLogletProvider({ ...ports, root: 'loglets' })])
    this.broker = await Broker.open({
      ...ports,
      defer: setImmediate,
      log: await VirtualLog.open({ ...ports, metaStore, registry, initialSpec: 'file' }),
      store: new MemoryStore(),
      checkpointsDir: 'checkpoints',
      nodeId: 'n1',
      onFatal: error => {
        throw error
      },
    })
  }

  async stop(): Promise<void> {
    await this.broker?.close()
    this.broker = undefined
  }

  setClock(time: string): void {
    this.wall = parseTime(time)
  }

  /** Lets `ms` pass, checks the clock, and appends an entry. */
  async run(ms = 0): Promise<void> {
    const broker = this.broker as Broker
    this.monotonic += ms
    this.wall += ms
    await broker.clockGuard.check()
    await broker.propose({ type: 'stamp' })
  }

  addRow(event: string): void {
    const { clientTime, expiryTime, now, time, wait } = (this.broker as Broker).clockGuard
    const times = [time, now, expiryTime, clientTime].map(formatTime)
    const waiting =
      wait.kind === 'none' ? 'none' : `${wait.kind}, ${Math.round(wait.ms / hourMs)} h`
    this.table += `| ${[event, ...times, waiting].join(' | ')} |\n`
  }
}

let machine: Machine

beforeEach(async () => {
  machine = new Machine()
  await machine.boot('Mon 12:00')
})
afterEach(() => machine.stop())

it('a jump forward starts a wait, which ends when the clock returns', async () => {
  machine.setClock('Thu 12:00')
  machine.addRow('The clock is set to Thu 12:00.')
  await machine.run()
  machine.addRow('The jump is applied.')
  await machine.run(hourMs)
  machine.addRow('An hour passes.')
  machine.setClock('Mon 13:00')
  machine.addRow('The clock is set to Mon 13:00.')
  await machine.run()
  machine.addRow('The jump is applied.')
  expect(page).toContain(machine.table)
})

it('a jump back takes log time with it, and is accepted after a day', async () => {
  machine.setClock('Mon 09:00')
  machine.addRow('The clock is set to Mon 09:00.')
  await machine.run()
  machine.addRow('The jump is applied.')
  await machine.run(24 * hourMs)
  machine.addRow('24 hours pass.')
  expect(page).toContain(machine.table)
})

it('a small step back halves the speed of time', async () => {
  machine.setClock('Mon 11:56')
  machine.addRow('The clock is set to Mon 11:56.')
  await machine.run(4 * minuteMs)
  machine.addRow('4 minutes pass.')
  await machine.run(4 * minuteMs)
  machine.addRow('4 more minutes pass.')
  expect(page).toContain(machine.table)
})

it('a downtime is a jump forward, and is accepted after a day', async () => {
  await machine.boot('Thu 12:00')
  machine.addRow('The broker starts on Thu 12:00.')
  await machine.run(23 * hourMs)
  machine.addRow('23 hours pass.')
  await machine.run(hourMs)
  machine.addRow('Another hour passes.')
  expect(page).toContain(machine.table)
})

it('the correction of a slow clock undoes the jump back, and leaves the downtime', async () => {
  await machine.boot('Mon 09:00')
  machine.addRow('The broker starts on Mon 09:00.')
  await machine.run(10 * minuteMs)
  machine.addRow('10 minutes pass.')
  machine.setClock('Mon 14:10')
  machine.addRow('The clock is set to Mon 14:10.')
  await machine.run()
  machine.addRow('The jump is applied.')
  expect(page).toContain(machine.table)
})
