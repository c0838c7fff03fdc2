// A client closes while its reader yields to the event loop.

import { expect, it } from 'vitest'
import { simulate } from './simulation.ts'

it.each([{ until: 'end' }, { limit: 100 }] as const)(
  'a read with %j throws instead of ending with a partial result',
  bound =>
    simulate(1, {}, async simulation => {
      const process = simulation.spawn()
      const client = await process.connect()
      const values = Array.from({ length: 100 }, (_, i) => `${i}`)
      await client.producer().sendBatch(values.map(value => ({ topic: 't', value })))
      const records = client.read('t', { from: 'beginning', ...bound })[Symbol.asyncIterator]()
      await records.next()
      let next: Promise<unknown>
      // The records are buffered, so only a yield leaves a call pending.
      do {
        process.block(10)
        next = records.next()
      } while ((await Promise.race([next, Promise.resolve('pending')])) !== 'pending')
      void client.close({ timeoutMs: 0 })
      await expect(next).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
    }),
)
