// Log time and its corrections against the true time, through generated downtimes and clock errors.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Sessions } from '../../../../broker/core/state/sessions.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { TimeCorrections } from '../../../../broker/core/state/time/corrections.ts'
import { LogTime } from '../../../../broker/core/state/time/log-time.ts'
import { pausedMs } from '../../../../broker/core/state/topics/retained-batches.ts'

const hourMs = 3_600_000
const dayMs = 24 * hourMs
const toleranceMs = 600_000

/** One broker, which writes a batch whenever time has passed. */
class Machine {
  private readonly sessions = new Sessions(new MemoryStore())
  readonly log = new LogTime(this.sessions, new TimeCorrections())
  readonly batches: { lsn: number; time: number; writtenAt: number }[] = []
  trueTime = Date.UTC(2026, 0)
  private lsn = 0

  constructor() {
    this.log.now = this.trueTime
    this.run(1)
  }

  run(ms: number): void {
    this.trueTime += ms
    this.log.now += ms
    this.batches.push({ lsn: ++this.lsn, time: this.log.now, writtenAt: this.trueTime })
  }

  reboot(downtimeMs: number, errorMs: number): void {
    const { log } = this
    this.trueTime += downtimeMs
    const open = { type: 'open', node: 'n1', incarnation: '' } as const
    const session = this.sessions.open(++this.lsn, open, log.now)
    log.report(session, { type: 'reportClock', epoch: log.corrections.epoch, isBoot: true })
    this.setClock(errorMs, true)
  }

  setClock(errorMs: number, isDowntime = false): void {
    const { log } = this
    const [time, jump] = [this.trueTime + errorMs, { toleranceMs, isDowntime }]
    if (time === log.now) return
    log.correct({ type: 'correctTime', epoch: log.corrections.epoch, time, jump }, ++this.lsn)
  }

  get appendTimes(): readonly number[] {
    return this.batches.map(({ time, lsn }) => this.log.corrections.correct(time, lsn))
  }

  /** How much older than it is each batch looks to retention. */
  get ageErrors(): readonly number[] {
    const { now, wait } = this.log
    return this.appendTimes.map((time, i) => {
      const ageMs = now - time - pausedMs(wait.kind === 'ahead' ? wait : undefined, time)
      return ageMs - (this.trueTime - (this.batches[i]?.writtenAt ?? 0))
    })
  }
}

const hours = (...values: number[]) => fc.constantFrom(...values.map(each => each * hourMs))
const error = hours(1, 9, 24, 720, 72_000, -1, -9, -24, -720, -450_000)
const downtime = hours(0, 1, 16, 168, 9600)
/** A reboot or none, some wrong clocks, and then a time with the right one. */
const episode = fc.record({
  downtimeMs: fc.option(downtime, { freq: 2 }),
  errors: fc.array(error, { maxLength: 3 }),
  runMs: hours(0.1, 2, 8, 30),
})

it('no batch looks older than it is, and append times stay in order', async () => {
  const property = fc.property(fc.array(episode, { maxLength: 6 }), episodes => {
    const machine = new Machine()
    for (const { downtimeMs, errors, runMs } of episodes) {
      if (downtimeMs !== null) machine.reboot(downtimeMs, errors[0] ?? 0)
      for (const errorMs of [...errors, 0]) {
        machine.setClock(errorMs)
        machine.run(errorMs === 0 ? runMs : 60_000)
        const { ageErrors, appendTimes } = machine
        if (Math.max(...ageErrors) > 0) return false
        if (appendTimes.some((time, i) => time > (appendTimes[i + 1] ?? machine.log.now)))
          return false
      }
    }
    machine.run(dayMs)
    return machine.log.wait.kind === 'none'
  })
  await fc.assert(property, { seed: 1, numRuns: 500 })
})

it('a wrong clock at a boot leaves no trace once it is corrected', async () => {
  const property = fc.property(downtime, error, (downtimeMs, errorMs) => {
    const machine = new Machine()
    machine.reboot(downtimeMs, errorMs)
    machine.run(60_000)
    machine.setClock(0)
    expect(machine.appendTimes).toEqual(machine.batches.map(({ writtenAt }) => writtenAt))
    expect(machine.log.wait).toMatchObject(downtimeMs > 0 ? { ms: downtimeMs } : { kind: 'none' })
  })
  await fc.assert(property, { seed: 1 })
})

it('restored batches keep their time when a fast clock returns', () => {
  const machine = new Machine()
  const writtenAt = machine.trueTime - dayMs
  machine.reboot(0, 30 * dayMs)
  machine.run(60_000)
  const { lsn = 0 } = machine.batches.at(-1) ?? {}
  machine.setClock(0)
  expect(machine.log.corrections.correct(writtenAt, lsn)).toBe(writtenAt)
})

it('a week off after a small jump back counts as downtime', () => {
  const machine = new Machine()
  machine.setClock(-hourMs)
  machine.run(2 * hourMs)
  machine.reboot(7 * dayMs, -hourMs)
  expect(machine.appendTimes).toEqual(machine.batches.map(({ writtenAt }) => writtenAt))
})

it.each([8, 0.2])(
  'a machine that runs for %d hours a day deletes, and its state stays small',
  runs => {
    const machine = new Machine()
    for (let day = 0; day < 400; day++) {
      machine.reboot(dayMs - runs * hourMs, 0)
      machine.run(runs * hourMs)
    }
    const { ageErrors, log } = machine
    expect(Math.max(...ageErrors)).toBe(0)
    expect(-Math.min(...ageErrors)).toBeLessThanOrEqual(2 * (24 / runs) * dayMs)
    expect(log.history.gaps.length).toBeLessThanOrEqual(64)
  },
)
