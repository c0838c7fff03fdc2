// The faults, each with what it exempts from the model's checks.

import type { ClientProcess } from '../client-process.ts'
import type { Application } from './application.ts'
import { type Model, recoveryMs } from './model.ts'
import type { Worker } from './worker.ts'

export interface FaultContext {
  readonly model: Model
  readonly application: Application
  readonly workers: readonly Worker[]
  /** The one to hit. */
  readonly worker: Worker
}

/**
 * Below all timeouts, and above each: of the broker check, the short ones, locks and requests, deliveries, handlers.
 */
const durationsMs = [500, 3000, 8000, 8000, 35_000, 130_000, 310_000]

export const faults = { kill, killTwice, poison, close, reopen, stall, freeze, disconnect, outage }

async function kill({ model, worker }: FaultContext): Promise<void> {
  markAttempts(model, worker.process)
  worker.kill()
}

/** Also kills the worker that retries the first one's jobs. */
async function killTwice(context: FaultContext): Promise<void> {
  const { model, worker, workers } = context
  const held = model.heldBy(worker.process)
  await kill(context)
  for (let ms = 0; ms < 40_000; ms += 50) {
    await model.simulation.sleep(50)
    const retried = held.find(job => job.isRunning)
    const next = workers.find(({ process }) => process === retried?.holder?.process)
    if (next !== undefined) return kill({ ...context, worker: next })
  }
}

/** Adds a job that crashes each process that runs it. */
async function poison({ model, application }: FaultContext): Promise<void> {
  const queue = model.simulation.rng.pick(model.queues)
  application.start('add a poison job to', queue, () => {
    const job = model.newJob(queue)
    job.behavior = 'crash'
    return application.add(job)
  })
}

async function close({ model, worker }: FaultContext): Promise<void> {
  const timeoutMs = model.simulation.rng.pick([0, 1000, 30_000])
  if (timeoutMs === 0) {
    markAttempts(model, worker.process)
    // It releases its jobs without waiting for their outcomes to be stored.
    for (const job of model.heldBy(worker.process)) job.interruptions++
  }
  await worker.close(timeoutMs)
}

async function reopen({ model, worker }: FaultContext): Promise<void> {
  for (const queue of model.queues.slice(0, 3)) worker.reopen(queue)
}

async function stall({ model, worker }: FaultContext): Promise<void> {
  const { simulation } = model
  const processes = simulation.rng.chance(0.5) ? [worker.process] : simulation.processes
  const ms = drawDurationMs(model)
  disrupt(model, processes, ms)
  for (const process of processes) process.stall(ms)
  await simulation.sleep(ms)
}

/** Like SIGSTOP, or a handler that blocks the event loop. */
async function freeze({ model, worker: { process } }: FaultContext): Promise<void> {
  const ms = drawDurationMs(model)
  disrupt(model, [process], ms)
  process.stall(ms)
  process.pause()
  await model.simulation.sleep(ms)
  process.resume()
}

async function disconnect({ model }: FaultContext): Promise<void> {
  const { processes } = model.simulation
  disrupt(model, processes, 0)
  for (const process of processes) process.resetConnections()
}

async function outage({ model }: FaultContext): Promise<void> {
  const ms = drawDurationMs(model)
  disrupt(model, model.simulation.processes, ms)
  await model.simulation.outage(ms)
}

function drawDurationMs(model: Model): number {
  const ms = model.simulation.rng.pick(durationsMs)
  model.log(`for ${ms} ms`)
  return ms
}

function disrupt(model: Model, processes: readonly ClientProcess[], ms: number): void {
  model.disruptedUntil = Math.max(model.disruptedUntil, model.simulation.now + ms + recoveryMs)
  for (const process of processes.filter(({ alive }) => alive)) {
    markAttempts(model, process)
    for (const job of model.heldBy(process)) model.interrupt(job, ms)
  }
}

function markAttempts(model: Model, process: ClientProcess): void {
  for (const { attempts } of model.heldBy(process)) {
    const last = attempts.at(-1)
    if (last?.process === process) last.isHitByFault = true
  }
}
