// A worker process with a loop for each queue, all on one connection. A supervisor restarts it after it has ended.

import type { Client, Queue } from '../../../../client/index.ts'
import type { ClientProcess } from '../client-process.ts'
import { type Delivery, handle } from './handler.ts'
import type { JobValue, Loop, Model, ModelQueue } from './model.ts'
import { backoff, type QueuePlan } from './plan.ts'

type Handler = (delivery: Delivery) => Promise<unknown>

const restartMs = 1000

export class Worker {
  process: ClientProcess
  readonly #model: Model
  #client: Client | undefined

  constructor(model: Model, delayMs: number) {
    this.#model = model
    this.process = this.#spawn(delayMs)
  }

  kill(): void {
    const { process } = this
    const model = this.#model
    process.kill()
    this.#removeLoops()
    for (const job of model.heldBy(process)) model.interrupt(job, Infinity)
    for (const attempt of model.jobs.flatMap(({ attempts }) => attempts)) {
      if (attempt.process === process) attempt.outcome ??= 'aborted'
    }
    this.process = this.#spawn(restartMs)
  }

  /** Closes the client, and exits. */
  async close(timeoutMs: number): Promise<void> {
    const { process } = this
    const model = this.#model
    let isClosed = false
    this.#removeLoops()
    void Promise.resolve(this.#client?.close({ timeoutMs })).then(() => {
      isClosed = true
    })
    const hasEnded = (): boolean => isClosed || !process.alive
    await model.simulation.until('the client closes', timeoutMs + 3000, hasEnded)
    if (process.alive) this.kill()
  }

  /** Closes one loop, and starts another while it is closing. */
  reopen(queue: ModelQueue): void {
    const loop = [...queue.loops].find(({ process }) => process === this.process)
    if (loop === undefined || this.#client === undefined) return
    queue.loops.delete(loop)
    void loop.close(30_000)
    void this.#runLoop(this.#client, queue)
  }

  #removeLoops(): void {
    for (const { loops } of this.#model.queues) {
      for (const loop of loops) if (loop.process === this.process) loops.delete(loop)
    }
  }

  #spawn(delayMs: number): ClientProcess {
    const model = this.#model
    const process = model.simulation.spawn()
    process.network.latencyMs = model.plan.latencyMs
    process.network.onBrokerSend = message => model.onBrokerSend(process, message)
    this.#client = undefined
    void process.sleep(delayMs).then(async () => {
      this.#client = await process.connect(model.plan.clientOptions)
      for (const queue of model.queues) void this.#runLoop(this.#client, queue)
    })
    return process
  }

  async #runLoop(client: Client, queue: ModelQueue): Promise<void> {
    const { process } = this
    const model = this.#model
    const crash = (): void => {
      model.log(`a job of ${queue.plan.name} crashes ${process.host}`)
      if (process.alive) this.kill()
    }
    const loop: Loop = {
      process,
      running: 0,
      started: 0,
      close: timeoutMs => source.close({ timeoutMs }),
    }
    const handler: Handler = delivery => handle({ model, client, loop, crash }, delivery)
    const { source, ended } = startLoop(client, queue.plan, handler)
    queue.loops.add(loop)
    const error = await ended.catch((error: unknown) => error)
    const wasClosed = !queue.loops.delete(loop)
    model.check('only a permanent error ends a loop', wasClosed, () => {
      return `${JSON.stringify(queue.plan)} has ended with ${String(error)}`
    })
  }
}

function startLoop(client: Client, plan: QueuePlan, handler: Handler) {
  const { name, api, attempts, concurrency, lockMs, maxProcessingMs } = plan
  const options = { recordLockDurationMs: lockMs, maxProcessingMs }
  if (api === 'jobs') {
    const source = client.jobs<JobValue>(name)
    return {
      source,
      ended: source.work(handler, { ...options, ...backoff, attempts, concurrency }),
    }
  }
  const source = client.queue<JobValue>({
    ...options,
    group: `${name}.workers`,
    topics: name,
    as: 'json',
    autoOffsetReset: 'earliest',
    deliveryCountLimit: attempts,
    ...(plan.hasDeadLetter && { deadLetter: `${name}.failed` }),
  })
  if (api === 'loop') return { source, ended: iterate(source, handler) }
  return { source, ended: source.run(handler, { concurrency, retry: backoff }) }
}

async function iterate(queue: Queue<JobValue>, handler: Handler): Promise<void> {
  for await (const record of queue) {
    const settled = handler(record).then(
      () => void record.ack(),
      () => void record.nack({ delayMs: backoff.backoffMs }),
    )
    const aborted = new Promise(resolve => record.signal.addEventListener('abort', resolve))
    await Promise.race([settled, aborted])
  }
}
