// Two processes contend for two locks, with random timeouts, aborts and shared leases, while one of them meets a
// condition. The functions ignore `lock.signal`, so each early release shows as two holders.
//
//   safety     a function overlaps another only once the broker can have expired that one's lease, whose signal has
//              aborted; fencing tokens rise
//   progress   each call settles, and both locks are free in the end; a holder's own writes do not expire its lock

import type { Lease, Lock } from '../../../../client/index.ts'
import { hasCode } from '../../../../wire/errors.ts'
import { check } from '../../service/checks.ts'
import { type Simulation, simulate } from '../simulation.ts'
import { type Condition, conditions, type Subject, settingsFor } from './conditions.ts'

const keys = ['a', 'b']
const workMs = [10, 3000, 3000, 20_000, 50_000]
/** For the latency of a renewal, and a reconnect. */
const slackMs = 3000

export function runLockModel(condition: Condition, seed: number): Promise<void> {
  return simulate(seed, settingsFor(condition), simulation =>
    new LockModel(simulation, condition).run(),
  )
}

class LockModel {
  readonly #simulation: Simulation
  readonly #condition: Condition
  readonly #ttlMs: number
  readonly #running = new Map<Lock, string>()
  readonly #tokens = new Map<string, number>()
  #startedAt = Infinity
  #endedAt = Infinity

  constructor(simulation: Simulation, condition: Condition) {
    this.#simulation = simulation
    this.#condition = condition
    this.#ttlMs = simulation.rng.pick([10_000, 10_000, 60_000])
  }

  async run(): Promise<void> {
    const simulation = this.#simulation
    // With a short timeout, a release can fail while the lease is still valid.
    const [subject, rival] = [
      await this.#spawn(this.#condition === 'stall' ? 3000 : 120_000),
      await this.#spawn(120_000),
    ]
    await rival.client.admin().createTable('t')
    let active = 0
    for (const each of [subject, rival]) {
      const lease = simulation.rng.chance(0.5)
        ? await each.client.lease({ ttlMs: this.#ttlMs })
        : undefined
      active += keys.length
      for (const key of keys) void this.#contend(each, key, lease).then(() => active--)
      await simulation.sleep(simulation.rng.int(1500))
    }
    this.#startedAt = simulation.now
    await conditions[this.#condition](subject)
    this.#endedAt = simulation.now
    await simulation.until('the calls settle', 200_000, () => active === 0)
    for (const key of keys)
      await rival.client.table('t').lock(key, () => {}, { timeoutMs: this.#ttlMs + slackMs })
  }

  async #spawn(deliveryTimeoutMs: number): Promise<Subject> {
    const simulation = this.#simulation
    const process = simulation.spawn()
    process.network.latencyMs = simulation.rng.pick([1, 40])
    return { simulation, process, client: await process.connect({ deliveryTimeoutMs }) }
  }

  async #contend(
    { client, process }: Subject,
    key: string,
    shared: Lease | undefined,
  ): Promise<void> {
    const { rng } = this.#simulation
    const table = client.table('t')
    for (; this.#endedAt === Infinity; await process.sleep(rng.int(1000))) {
      const abort = new AbortController()
      if (rng.chance(0.2)) process.schedule(rng.int(rng.pick([300, 5000])), () => abort.abort())
      const lease = shared?.signal.aborted === false ? shared : undefined
      const options = { signal: abort.signal, ...(lease ? { lease } : { ttlMs: this.#ttlMs }) }
      const kind = rng.pick(['wait', 'wait', 'wait', 'timeout', 'try'])
      let hasStarted = false
      const work = async (lock: Lock): Promise<void> => {
        hasStarted = true
        this.#enter(key, lock)
        await process.sleep(rng.pick(workMs))
        this.#running.delete(lock)
        const isBusy = this.#condition === 'quota' || this.#condition === 'slow link'
        check(!isBusy || !lock.signal.aborted, `the client's own writes have expired ${key}`)
      }
      try {
        if (kind === 'try') await table.tryLock(key, work, options)
        else
          await table.lock(key, work, {
            ...options,
            ...(kind === 'timeout' && { timeoutMs: 1 + rng.int(2000) }),
          })
      } catch (error) {
        if (this.#condition.startsWith('close') && hasCode(error, ['CONNECTION_CLOSED'])) return
        const isLost =
          (hasStarted || lease !== undefined) && hasCode(error, ['LEASE_EXPIRED', 'CONFLICT'])
        const hasTimedOut = !hasStarted && kind !== 'wait' && hasCode(error, ['TIMEOUT'])
        if (!isLost && !hasTimedOut && error !== abort.signal.reason) throw error
      }
    }
  }

  #enter(key: string, lock: Lock): void {
    check(lock.token > (this.#tokens.get(key) ?? -1), `the fencing token of ${key} has not risen`)
    this.#tokens.set(key, lock.token)
    for (const [other, otherKey] of this.#running) {
      if (otherKey !== key) continue
      check(
        this.#simulation.now >= this.#earliestExpiry(),
        `${key} has two holders before a lease can have expired`,
      )
      check(other.signal.aborted, `${key} has two holders whose signals have not aborted`)
    }
    this.#running.set(lock, key)
  }

  #earliestExpiry(): number {
    // The last renewal can be a third of the TTL old.
    const leftMs = (2 * this.#ttlMs) / 3 - slackMs
    // Renewals overtake the client's own data.
    if (this.#condition === 'quota' || this.#condition === 'slow link') return Infinity
    if (this.#condition === 'stall')
      return this.#endedAt - this.#startedAt > leftMs ? this.#startedAt + leftMs : Infinity
    // Renewals continue until a close has finished, and a restart resets the broker's timer.
    return this.#endedAt + leftMs
  }
}
