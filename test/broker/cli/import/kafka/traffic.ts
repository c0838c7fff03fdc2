// An application that is moved: a producer that numbers its records, and a group that reads them.

import { setTimeout as sleep } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import type { Source } from './source.ts'

const recordsPerSend = 20

export class Application {
  readonly topic: string
  sent = 0
  /** The numbers of the records, in the order in which they were handled. */
  readonly handled: number[] = []

  constructor(topic: string) {
    this.topic = topic
  }

  /** Every fourth transaction is aborted. @returns a function that stops the producer */
  async produce(side: Source): Promise<() => Promise<void>> {
    const producer = await side.producer({ transactionalId: this.topic })
    const stopping = new AbortController()
    const run = async (): Promise<void> => {
      for (let round = 1; !stopping.signal.aborted; round++) {
        const isAborted = round % 4 === 0
        const messages = Array.from({ length: recordsPerSend }, (_, i) => {
          return { key: `key ${i}`, value: String(isAborted ? -1 : this.sent + i).padEnd(200) }
        })
        const transaction = await producer.transaction()
        await transaction.send({ topic: this.topic, messages })
        await (isAborted ? transaction.abort() : transaction.commit())
        if (!isAborted) this.sent += recordsPerSend
        await sleep(50)
      }
    }
    const running = run()
    const stop = (): Promise<void> => {
      stopping.abort()
      return running
    }
    // `stop` reports it.
    running.catch(() => {})
    onTestFinished(stop)
    return stop
  }

  /** @returns a function that commits and leaves the group */
  async consume(side: Source): Promise<() => Promise<void>> {
    const consumer = await side.consume(`${this.topic}-readers`, this.topic, value =>
      this.handled.push(Number(value)),
    )
    return () => consumer.disconnect()
  }
}
