// Clients that compute with offsets and log positions across the event.

import assert from 'node:assert/strict'
import {
  checkError,
  collectValues,
  isLossWarning,
  numbered,
  readTopic,
  settle,
  waitFor,
} from '../oracle/checks.ts'
import { connectClient } from '../oracle/scenarios.ts'
import type { ClientContext, RecoveryClient } from '../types.ts'
import { HttpClient } from './http-client.ts'

async function append(
  { inspector, name }: ClientContext,
  prefix: string,
  count: number,
): Promise<void> {
  await (await inspector())
    .producer()
    .sendBatch(numbered(prefix, count).map(value => ({ topic: name, value })))
}

/** "The last N" counts records, not the offsets of a jump. */
const lastRecords: RecoveryClient = {
  name: 'last-records',
  kind: 'SDK',
  covers: ['Client.admin', 'Admin.listOffsets.deleteRecords'],
  start: async context => {
    const { name } = context
    const client = await connectClient(context)
    await append(context, 'before', 10)
    return {
      advance: async () => {},
      resume: async () => {
        await append(context, 'after', 2)
        const expected = (await readTopic(client, name)).slice(-5)
        const options = { from: { last: 5 }, until: 'end', onLost: 'skip' } as const
        assert.deepEqual(await collectValues(client.read(name, options)), expected)
        const { body } = await new HttpClient(context).request(
          'GET',
          `/topics/${name}/records?from=-5&max=1`,
        )
        assert(body.includes(`"${expected[0]}"`), `HTTP starts the last 5 records with ${body}`)
        const [start] = await client.admin().listOffsets(name, { last: 5 })
        await client.admin().deleteRecords(name, 0, start?.offset ?? assert.fail())
        assert.deepEqual(await readTopic(client, name), expected)
      },
    }
  },
}

/** A position from before the event shows no record from after it, unless the client has been warned. */
const pointInTime: RecoveryClient = {
  name: 'as-of',
  kind: 'SDK',
  covers: ['Client.snapshot'],
  start: async context => {
    const client = await connectClient(context)
    await append(context, 'before', 1)
    let asOf = 0
    return {
      advance: async () => {
        await append(context, 'at-risk', 1)
        asOf = await client.snapshot()
      },
      overtake: () => append(context, 'other', 2),
      resume: async () => {
        let hasGap = false
        const onGap = (): void => {
          hasGap = true
        }
        const reading = collectValues(client.read(context.name, { asOf, onGap }))
        const error = await settle(reading)
        if (error !== undefined) return checkError(context, error)
        const values = (await reading).join()
        const wasTold = hasGap || context.warnings.some(isLossWarning)
        assert(values === 'before-0,at-risk-0' || wasTold, `it silently read ${values}`)
      },
    }
  },
}

/** A consumer that is paused behind the recovery point gets all that survives, and again after a seek. */
const pausedConsumer: RecoveryClient = {
  name: 'paused-consumer',
  kind: 'SDK',
  covers: ['Consumer.pause.resume.seek'],
  start: async context => {
    const { name, inspector } = context
    await append(context, 'before', 1)
    const onGap = (): void => context.observe('gap')
    const consumer = (await connectClient(context)).consumer({
      groupId: name,
      topics: name,
      autoOffsetReset: 'earliest',
      onGap,
    })
    const offsets = new Map<unknown, number>()
    const running = consumer.run(({ value, offset }) => void offsets.set(value, offset))
    const receive = (values: readonly string[]): Promise<void> =>
      Promise.race([
        running,
        waitFor(
          () => values.every(value => offsets.has(value)),
          () => `it got ${[...offsets.keys()].join()}`,
        ),
      ])
    await receive(['before-0'])
    consumer.pause(name, 0)
    return {
      advance: () => append(context, 'at-risk', 3),
      overtake: () => append(context, 'other', 5),
      resume: async () => {
        await append(context, 'after', 1)
        const stored = await readTopic(await inspector(), name)
        consumer.resume(name, 0)
        await receive(stored)
        const first = offsets.get(stored[0]) ?? assert.fail()
        const seek = (): void => consumer.seek(name, 0, first)
        // The member may learn only now that its session has expired, and a seek ends with its assignment.
        const mayExpire = context.event.isLong === true
        if (mayExpire) consumer.on('assigned', seek)
        if (!mayExpire || consumer.assignment.length > 0) seek()
        offsets.clear()
        await receive(stored)
      },
    }
  },
}

export const positionClients: readonly RecoveryClient[] = [lastRecords, pointInTime, pausedConsumer]
