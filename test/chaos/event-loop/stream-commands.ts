// The largest requests of the streams application, for commands.ts, and the work on streams that is not one request.

import { streamState } from '../../../broker/applications/streams/state/stream-machine.ts'
import { streamKeys } from '../../../broker/applications/streams/state/stream-topics.ts'
import { commandOf } from '../../../broker/core/state/application.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { streamLimits, streamTopic } from '../../../wire/streams.ts'
import type { Frame } from '../../support/broker/gateway/raw-client.ts'
import { until } from '../../support/until.ts'
import type { Case } from './commands.ts'
import type { World } from './world.ts'

/** Sets up the work, and returns the part that is timed. */
export type Load = (world: World) => Promise<() => Promise<unknown>>

const { streamNameLengthMax, streamTextLengthMax, streamWritersMax } = streamLimits
/** The frame's other fields count as elements too. */
const valuesMax = wireLimits.elementsMax - 20
const value = Buffer.from('1')

const call = async (world: World, op: string, fields: Frame): Promise<Frame> =>
  (await world.client()).call(op, fields)

function createAll(world: World, count: number, options: Record<string, string>): Promise<void> {
  const config = { [streamKeys.state]: 'open', ...options }
  const now = world.running.broker.now
  return world.proposeAll(
    world.numbers(count).map(() => {
      const topic = streamTopic(world.name('stream').padStart(streamNameLengthMax, 'x'))
      const command = { type: 'createStream', now, topic, config, creator: null }
      return commandOf(streamState, command, { rows: 3, isBulk: true })
    }),
  )
}

/** Fills the broker with streams whose descriptions are as long as possible. */
function fill(world: World): Promise<void> {
  return createAll(
    world,
    Math.max(0, world.sizes.streams - world.running.broker.managedTopics.byName.size),
    {
      [streamKeys.state]: 'failed',
      [streamKeys.reason]: '€'.repeat(streamTextLengthMax),
      [streamKeys.contentType]: 'a/'.padEnd(streamTextLengthMax, 'b'),
    },
  )
}

async function newStream(world: World, options: Frame = {}): Promise<Frame> {
  const stream = world.name('stream')
  const { topicId } = await call(world, 'createStream', { stream, ...options })
  return { stream, topicId }
}

const appendAs = (target: Frame, id: string): Frame => ({
  ...target,
  values: [value],
  writer: { id, epoch: 0, sequence: 0 },
})

/** A stream with the most writers, each with one batch. */
async function fullStream(world: World): Promise<Frame> {
  const target = await newStream(world)
  await Promise.all(
    world
      .numbers(streamWritersMax)
      .map(i => call(world, 'appendStream', appendAs(target, `w${i}`))),
  )
  await world.stored()
  return target
}

const append = (
  what: string,
  values: Uint8Array[],
  options: Frame = {},
  key?: Uint8Array,
): Case => ({
  what,
  fields: async world => ({ ...(await newStream(world, options)), values, ...(key && { key }) }),
})
const repeated = (bytes: Uint8Array): Uint8Array[] => Array.from({ length: valuesMax }, () => bytes)
const json = { contentType: 'application/json' }

const list = (what: string, fields: Frame): Case => ({
  what,
  fields: world => fill(world).then(() => fields),
})

export const streamCommands: Readonly<Record<string, readonly Case[]>> = {
  createStream: [{ fields: world => fill(world).then(() => ({ stream: world.name('stream') })) }],
  appendStream: [
    append('many values', repeated(Buffer.alloc(200))),
    append('many JSON values', repeated(Buffer.from(`[${'1,'.repeat(90)}1]`)), json),
    append('a large JSON value', [Buffer.from(`[${'1,'.repeat(500_000)}1]`)], json),
    {
      ...append('many values with a large key', repeated(value), {}, Buffer.alloc(4000)),
      refused: 'LIMIT_EXCEEDED',
    },
    {
      what: 'one writer too many',
      fields: async world => appendAs(await fullStream(world), 'late'),
      refused: 'LIMIT_EXCEEDED',
    },
  ],
  heartbeatStreams: [
    {
      what: 'the most streams',
      fields: async world => {
        await createAll(world, valuesMax, { [streamKeys.ttlMs]: '60000' })
        const topicIds = [...world.running.broker.managedTopics.byName.values()].map(({ id }) => id)
        return { pipe: 'p', topicIds: topicIds.slice(-valuesMax) }
      },
    },
  ],
  describeStream: [{ fields: world => newStream(world) }],
  deleteStream: [{ what: 'the most writers', fields: fullStream }],
  listStreams: [list('a full page', {}), list('no match', { prefix: 'absent' })],
}

export const streamLoads: Readonly<Record<string, Load>> = {
  'the expiry of many streams at once': async world => {
    await fill(world)
    const streams = world.running.broker.managedTopics
    const before = streams.byName.size
    // Nothing expires during a snapshot.
    await world.snapshot()
    await createAll(world, world.sizes.streams / 5, { [streamKeys.expiresAt]: '1' })
    await world.stored()
    return async () => {
      await world.closeSnapshots()
      await until(() => streams.byName.size === before)
    }
  },
  'a snapshot of many streams': async world => {
    await fill(world)
    return () => world.snapshot().then(() => world.closeSnapshots())
  },
  'a burst of new writers on a stream that has the most': async world => {
    const target = await fullStream(world)
    const client = await world.client()
    return () =>
      Promise.all(
        world.numbers(100).map(i => client.errorOf('appendStream', appendAs(target, `late${i}`))),
      )
  },
}
