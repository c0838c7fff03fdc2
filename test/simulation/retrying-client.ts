// A client that retries a command, on any broker that responds, until its outcome is known.

import type { Command, Decision } from '../../broker/core/state/commands.ts'
import { InvariantError } from './log-model.ts'
import type { Codes } from './strict.ts'
import type { Process } from './world.ts'

/** Submits a command for one client. Returns the decision, or undefined if the outcome is unknown. */
export type Submit = (command: Command) => Promise<Decision | undefined>

const pauseMs = 5

export class RetryingClient {
  private readonly submit: Submit
  private readonly driver: Process

  constructor(submit: Submit, driver: Process) {
    this.submit = submit
    this.driver = driver
  }

  /** Retries until there is a decision. @throws InvariantError for a rejection that is not listed */
  async decided(command: Command, rejections: Codes = []): Promise<Decision> {
    for (;;) {
      const decision = await this.once(command, rejections)
      if (decision !== undefined) return decision
      await this.driver.sleep(pauseMs)
    }
  }

  /** Like {@link decided}, for a command that must not be rejected. */
  accepted(command: Command): Promise<Decision & { ok: true }> {
    return this.decided(command) as Promise<Decision & { ok: true }>
  }

  /** One attempt of {@link decided}. Returns undefined if the outcome is unknown. */
  async once(command: Command, rejections: Codes = []): Promise<Decision | undefined> {
    const decision = await this.submit(command)
    if (decision?.ok !== false || rejections.includes(decision.code)) return decision
    throw new InvariantError(`${command.type} was rejected: ${decision.code} ${decision.message}`)
  }

  /** @returns the topic's id */
  async createTopic(
    topic: string,
    partitions: number,
    config: Readonly<Record<string, string>> = {},
  ): Promise<number> {
    const create = { topic, partitions, config, ifNotExists: true } as const
    const { result } = await this.accepted({ type: 'createTopic', ...create })
    return result?.topicId as number
  }

  /** @returns a new producer id */
  async newProducer(): Promise<number> {
    const { result } = await this.accepted({ type: 'initProducer' })
    return result?.producerId as number
  }
}
