// Applications store resume tokens, so processes of different releases read each other's during a deployment.
//
// Areas: client/reader, broker/core/state/history

import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import * as current from '../../../client/index.ts'
import { lastRelease, withRelease } from './releases.ts'

it.each(['0.9.1', lastRelease] as const)(
  '%s and this build resume from the tokens of the other',
  version =>
    withRelease(version, async release => {
      const broker = await startBroker({ loglet: 'memory', port: 0 })
      onTestFinished(() => broker.close())
      let from = 'beginning'
      for (const [i, { connect }] of [current, release.client, current].entries()) {
        const client = await connect(broker.url)
        onTestFinished(() => client.close())
        await client
          .producer()
          .sendBatch(['a', 'b'].map(topic => ({ topic, value: `${topic}${i}` })))
        const values: string[] = []
        for await (const record of client.read(['a', 'b'], { from, until: 'end' })) {
          values.push(String(record.value))
          from = record.resumeToken
        }
        expect(values.sort()).toEqual([`a${i}`, `b${i}`])
      }
    }),
)
