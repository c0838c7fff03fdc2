// The application that adds and manages jobs. It makes one call per queue at a time, so that the model knows their
// order.

import { type AddJobOptions, type Client, LogloomError } from '../../../../client/index.ts'
import type { JobValue, Model, ModelJob, ModelQueue } from './model.ts'

const outageCodes = ['TIMEOUT', 'OUTCOME_UNKNOWN', 'CONNECTION_CLOSED']
const limitCodes = ['LIMIT_EXCEEDED', 'STORAGE_FULL']

export class Application {
  readonly model: Model
  readonly client: Client
  readonly #producer: ReturnType<Client['producer']>
  readonly #calls = new Map<ModelQueue, Promise<void>>()

  constructor(model: Model, client: Client) {
    this.model = model
    this.client = client
    this.#producer = client.producer()
  }

  /** The errors of a call that needs a new row. */
  get rowErrors(): readonly string[] {
    return this.model.plan.limit === 'rows' ? ['LIMIT_EXCEEDED'] : []
  }

  jobs({ plan }: ModelQueue) {
    return this.client.jobs<JobValue>(plan.name)
  }

  /** Starts the call, unless another one is in flight for the queue. */
  start(name: string, queue: ModelQueue, call: () => Promise<unknown>): void {
    if (this.#calls.has(queue)) return
    this.model.log(`${name} ${queue.plan.name}`)
    const ended = call().then(() => void this.#calls.delete(queue))
    this.#calls.set(queue, ended)
  }

  async whenIdle(): Promise<void> {
    await Promise.all(this.#calls.values())
  }

  /** Returns the result or the error. Without a fault, only the `expected` codes are allowed. */
  async settle<T>(name: string, call: Promise<T>, expected: readonly string[] = []) {
    const { model } = this
    const startedAt = model.simulation.now
    try {
      return await call
    } catch (error) {
      if (!(error instanceof LogloomError)) throw error
      const mayTimeOut = startedAt < model.disruptedUntil || model.plan.limit === 'quotas'
      const isExpected =
        expected.includes(error.code) || (mayTimeOut && outageCodes.includes(error.code))
      model.check(`${name} succeeds`, isExpected, () => `${error.code}: ${error.message}`)
      return error
    }
  }

  /** Retries an idempotent call. */
  async untilSuccess(name: string, call: () => Promise<unknown>): Promise<void> {
    while ((await this.settle(name, call())) instanceof Error)
      await this.model.simulation.sleep(1000)
  }

  async add(job: ModelJob, options: AddJobOptions = {}, expected = this.rowErrors) {
    const { simulation } = this.model
    const delayMs = Math.min(options.delayMs ?? 0, options.maxDelayMs ?? Infinity)
    // A burst may have started with an earlier job.
    job.notBefore = simulation.now + (options.maxDelayMs === undefined ? delayMs : 0)
    const result = await this.settle('add', this.#send(job, options), expected)
    job.dueAt = Math.max(job.dueAt, simulation.now + delayMs)
    if (result === true) job.presence = 'required'
    else if (result === false || limitCodes.includes(result.code)) {
      job.presence = 'absent'
      this.model.check('a refused job has not run', job.attempts.length === 0, () => job)
    }
    return result
  }

  async #send({ queue, id, value }: ModelJob, options: AddJobOptions): Promise<boolean> {
    const { api, name } = queue.plan
    if (api !== 'jobs') await this.#producer.send(name, { value: JSON.stringify(value) })
    else if (id === undefined && this.model.simulation.rng.chance(0.02)) {
      await this.client.transaction(tx => tx.add(this.jobs(queue), value, options))
    } else return this.jobs(queue).add(value, { ...options, ...(id !== undefined && { id }) })
    return true
  }
}
