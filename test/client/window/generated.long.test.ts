// Generated aggregations against the model, while workers join and leave.

import { expect, it } from 'vitest'
import { aggregate } from '../../../client/index.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { optionsOf } from './aggregation.ts'
import {
  committed,
  createTopics,
  expectModel,
  generateEvents,
  generatePlan,
  send,
  windowTypes,
} from './model.ts'

const { client } = useMemoryBroker()

const cases = Array.from({ length: 24 }, (_, i) => ({
  seed: 1000 * testSeed + i,
  type: windowTypes[i % 3] as (typeof windowTypes)[number],
  isShared: i % 2 === 1,
}))

it.each(cases)('$type windows equal the model: seed $seed', async ({ seed, type, isShared }) => {
  const random = new FuzzRandom(seed)
  const plan = generatePlan(random, type, isShared)
  const events = generateEvents(random, plan, 6000)
  const main = await client()
  await createTopics(main, plan)
  const start = async () => {
    const stop = new AbortController()
    const own = await client()
    const running = aggregate(own, { ...optionsOf(plan), signal: stop.signal })
    const isClosed = random.oneIn(2)
    return () => Promise.all([running, isClosed ? own.close() : stop.abort()])
  }
  const workers = [await start()]
  for (let from = 0; from < events.length; from += 1000) {
    await send(main, plan, events.slice(from, from + 1000))
    if (random.oneIn(2)) await until(async () => (await committed(main)) > from)
    if (random.below(3) > 0) workers.push(await start())
    if (workers.length > 1 && random.oneIn(2))
      await workers.splice(random.below(workers.length), 1)[0]?.()
  }
  await expectModel(main, plan, events)
  await expect(Promise.all(workers.map(stop => stop()))).resolves.toBeDefined()
})
