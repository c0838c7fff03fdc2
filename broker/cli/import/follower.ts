// Keeps copying until another process has cut over. A topic whose copy no longer matches Kafka is paused, so that the
// others stay up to date, and is copied again once its copy has been dropped.

import { ImportError } from './import-error.ts'
import type { Importer } from './importer.ts'

interface Failure {
  readonly error: ImportError
  /** The topic id of the copy that failed. */
  readonly topicId: number | undefined
}

export class Follower {
  private readonly importer: Importer
  private readonly warn: (message: string) => void
  private readonly failures = new Map<string, Failure>()
  private readonly unreported: ImportError[] = []

  constructor(importer: Importer, warn: (message: string) => void) {
    this.importer = importer
    this.warn = warn
  }

  /** @returns false once all topics are writable @throws SOURCE_CHANGED once only paused topics are left */
  async round(): Promise<boolean> {
    const { importer, failures } = this
    await this.resumeDropped()
    await this.skippingChanged(() => importer.round())
    importer.allowsMissing = true
    if (importer.copies.size > 0) {
      for (const { topic, message, hint } of this.unreported.splice(0))
        this.warn(`no longer following ${topic}: ${message}; ${hint}`)
      return true
    }
    const [failure] = failures.values()
    if (failure !== undefined) throw failure.error
    return false
  }

  /** Pauses each topic for which `work` finds a change, and repeats it without that topic. */
  async skippingChanged<T>(work: () => Promise<T>): Promise<T> {
    const { importer, failures } = this
    for (;;) {
      try {
        return await work()
      } catch (error) {
        if (!(error instanceof ImportError) || error.topic === undefined) throw error
        const { topicId } = (await importer.hiddenTopic(error.topic).describe()) ?? {}
        failures.set(error.topic, { error, topicId })
        importer.paused.add(error.topic)
        this.unreported.push(error)
      }
    }
  }

  private async resumeDropped(): Promise<void> {
    for (const [name, { topicId }] of this.failures) {
      const state = await this.importer.hiddenTopic(name).describe()
      if (state !== undefined && state.topicId === topicId && !state.isFinished) continue
      this.failures.delete(name)
      this.importer.paused.delete(name)
    }
  }
}
