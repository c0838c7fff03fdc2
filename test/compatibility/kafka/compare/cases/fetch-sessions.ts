// Fetch sessions (KIP-227). Before version 7, the same requests are full fetches.

import type { RequestOf } from '../../../../../wire/kafka/codec/api.ts'
import { fetch } from '../../../../../wire/kafka/messages/records.ts'
import { deleteRecords } from '../../../../../wire/kafka/messages/topics.ts'
import type { Loose, Side, Topic } from '../../../../support/kafka/side.ts'
import { write } from '../../../../support/kafka/steps.ts'
import { suite, writing } from '../suite.ts'

type Offsets = Readonly<Record<number, number>>
type Options = Loose<RequestOf<typeof fetch>>

/** Opens a session. The result sends its next request, which lists only the given partitions. */
async function open(side: Side, topic: Topic, offsets: Offsets) {
  const session = { sessionId: 0, sessionEpoch: 0 }
  const next = (changed: Offsets = {}, options: Options = {}, from = side) => {
    const partitions = Object.entries(changed).map(([index, fetchOffset]) => ({
      index: Number(index),
      fetchOffset,
      maxBytes: 1 << 20,
    }))
    const topics = partitions.length === 0 ? [] : [{ ...topic, partitions }]
    const limits = { maxWaitMs: 100, minBytes: 1, maxBytes: 1 << 20, isolationLevel: 0 }
    const request = { ...limits, ...session, topics, ...options }
    session.sessionEpoch++
    return from.request(fetch, request)
  }
  session.sessionId = (await next(offsets)).sessionId
  return next
}

/** The end offset of the filled partition. */
const fullEnd = 10
const atEnd = { 0: fullEnd, 1: 0 }

export const fetchSessionSuite = suite(fetch, {
  'a session without news': async side => {
    const next = await open(side, side.found.full, atEnd)
    await next()
  },
  'a session that repeats records until the offset advances': async side => {
    const next = await open(side, side.found.full, { 0: 0, 1: 0 })
    await next()
    await next({ 0: fullEnd })
    await next({ 0: 3 })
  },
  'a session that adds and forgets partitions': async side => {
    const { full } = side.found
    const next = await open(side, full, { 0: 0 })
    await next({ 1: 0 }, { forgottenTopics: [{ ...full, partitions: [0, 7] }] })
    await next({}, { forgottenTopics: [{ ...full, partitions: [1] }] })
    await next()
  },
  'a session with errors': async side => {
    const next = await open(side, side.found.full, { 0: fullEnd + 5, 1: 0, 99: 0 })
    await next()
    await next({ 0: fullEnd })
  },
  'a session with a wrong epoch': async side => {
    const next = await open(side, side.found.full, atEnd)
    for (const sessionEpoch of [2, -2, 1, 1]) await next({}, { sessionEpoch })
  },
  'a session that is closed or replaced': async side => {
    for (const sessionEpoch of [-1, 0]) {
      const next = await open(side, side.found.full, atEnd)
      await next(atEnd, { sessionEpoch })
      await next({}, { sessionEpoch: 1 })
    }
  },
  'a session on another connection': async side => {
    const next = await open(side, side.found.full, atEnd)
    await next({}, {}, side.other())
  },
  'a session with an append and a trim': writing(async side => {
    const { index, ...topic } = side.found.fresh
    await write(side, side.found.fresh, { count: 3 })
    const next = await open(side, topic, { [index]: 3 })
    await write(side, side.found.fresh, { count: 3 })
    await next()
    const topics = [{ name: topic.name, partitions: [{ index, offset: 4 }] }]
    await side.prepare(deleteRecords, { topics, timeoutMs: 5000 }, 2)
    await next({ [index]: 6 })
    await next()
  }),
})
