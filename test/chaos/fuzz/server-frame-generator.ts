// Generates broker frames with unusual values: replies, and pushes of records, assignments and share group records.
//
// An input is several frames, each prefixed with a u16 length. See targets/client.ts for `answer`.

import { compressBatch, encodeBatch } from '../../../wire/batches/batch.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import { MsgpackGenerator } from '../../support/fuzz/msgpack-generator.ts'
import type { FuzzRandom } from '../../support/fuzz/random.ts'

const plainBatches = ['a', 'b', 'c'].map(value =>
  encodeBatch([{ key: 'k', value }, { value }], { now: 1 }),
)

/** Two records each; the last two are compressed. */
export const sampleBatches = [
  ...plainBatches,
  ...(await Promise.all(
    ['d', 'e'].map(value =>
      compressBatch(
        encodeBatch([{ value: value.repeat(400) }, { value: value.repeat(300) }], { now: 1 }),
        'gzip',
      ),
    ),
  )),
]

let generator: MsgpackGenerator | undefined

/** Joins frames into an input. */
export function joined(frames: readonly Frame[]): Uint8Array {
  return Uint8Array.from(Buffer.concat(frames.flatMap(frame => lengthBefore(packFrame(frame)))))
}

function lengthBefore(bytes: Uint8Array): Uint8Array[] {
  return [Uint8Array.of(bytes.length >> 8, bytes.length & 255), bytes]
}

const codes = ['OFFSET_TRIMMED', 'UNKNOWN_TOPIC', 'UNKNOWN_MEMBER', 'UNKNOWN_GROUP', 'INVALID_RECORD_STATE', 'AUTHORIZATION_FAILED', 'STALE_GENERATION', 'STALE_PARTITIONS', 'UNKNOWN_PRODUCER', 'OUT_OF_ORDER_SEQUENCE', 'NOT_LEADER', 'LOG_UNAVAILABLE', 'OUTCOME_UNKNOWN', 'LIMIT_EXCEEDED', 'INTERNAL', 'NEW_CODE', '__proto__'] as const // biome-ignore format: a list
const numbers = [0, 0, 1, 1, 2, 3, 4, 9, 2 ** 31, 2 ** 32, 2 ** 53 - 1] as const

/** Generates an input of several frames. */
export function framesFrom(random: FuzzRandom): Uint8Array {
  if (generator?.random !== random) generator = new MsgpackGenerator(random, 3000)
  const to = generator
  type Write = () => void
  const odd = (write: Write): void => (random.oneIn(40) ? to.value(2) : write())
  const number: Write = () => to.uint(random.pick(numbers))
  const text =
    (...words: readonly string[]): Write =>
    () =>
      to.text(random.pick(words))
  const map = (fields: Readonly<Record<string, Write>>): void => {
    const chosen = Object.entries(fields).filter(() => !random.oneIn(25))
    to.map(chosen.length)
    for (const [name, write] of chosen) {
      to.text(name)
      odd(write)
    }
  }
  const list = (write: Write) => (): void => {
    const count = random.size(3)
    to.array(count)
    for (let i = 0; i < count; i++) odd(write)
  }
  const error: Write = () =>
    map({
      code: text(...codes),
      message: text('m'),
      retriable: () => to.u8(0xc2 + random.below(2)),
      start: number,
      partitions: number,
      retryAfterMs: () => to.uint(random.below(2)),
    })
  const partitionFields = {
    topic: text('t', 't', 'u'),
    partition: () => to.uint(random.oneIn(9) ? 7 : 0),
    generation: () => to.uint(random.below(3)),
  }
  const batch: Write = () => {
    const bytes = random.pick(sampleBatches).slice()
    if (random.oneIn(4)) bytes[random.below(bytes.length)] = random.u32()
    to.binary(random.oneIn(30) ? bytes.subarray(0, random.below(bytes.length)) : bytes)
  }
  const sub: Write = () => to.uint(random.oneIn(9) ? random.below(9) : 1 + random.below(2))
  const assignment = {
    assigned: list(() =>
      map({ ...partitionFields, offset: number, until: number, partitions: number }),
    ),
    revoking: list(() => map(partitionFields)),
  }
  /** Items of two records each, starting at `offset`, which is advanced. */
  const itemsFrom = (offset: { at: number }): Write =>
    list(() => {
      const from = offset.at
      offset.at += 2
      if (random.oneIn(6))
        map({
          gap: text('lost', 'trimmed', 'compacted'),
          offset: () => to.uint(from),
          next: () => to.uint(offset.at),
        })
      else map({ offset: () => to.uint(from), batch })
    })
  const run: Write = () => {
    to.array(3)
    odd(() => to.uint(random.below(6)))
    odd(random.oneIn(9) ? number : () => to.uint(1 + random.below(3)))
    odd(() => to.uint(1 + random.below(7)))
  }
  const kinds: readonly Write[] = [
    () => {
      const offset = { at: random.below(6) }
      map({
        op: text('deliver'),
        sub,
        items: itemsFrom(offset),
        next: () => to.uint(offset.at),
        bytes: () => to.uint(200),
        end: number,
      })
    },
    () =>
      map({
        op: text('deliver'),
        sub,
        items: () => to.array(0),
        next: number,
        bytes: number,
        end: number,
        partitions: number,
      }),
    () =>
      map({
        op: text('deliverMany'),
        sub,
        deliveries: list(() => {
          const slot: Write = () => to.uint(random.below(2))
          const offset = { at: random.below(6) }
          const [items, next] = [itemsFrom(offset), () => to.uint(offset.at)]
          if (random.oneIn(6)) map({ slot, error })
          else if (random.oneIn(3))
            map({ slot, offset: next, end: number, partitions: number, topicId: number })
          else map({ slot, items, next, bytes: () => to.uint(200), end: number })
        }),
      }),
    () => map({ op: text('end'), sub, error }),
    () => map({ op: text('assignment'), group: text('g'), memberId: text('M'), ...assignment }),
    () => map({ op: text('assignment'), group: text('g'), memberId: text('M'), error }),
    () =>
      map({
        op: text('brokers', 'goaway', 'news'),
        brokers: list(() => map({ nodeId: text('n'), url: text('no', 'ws:') })),
      }),
    () => map({ answer: text('subscribe'), sub, offset: number, end: number, partitions: number }),
    () => map({ answer: text('joinGroup'), ...assignment }),
    () =>
      map({
        answer: text('produce'),
        offset: number,
        lsn: number,
        timestamp: number,
        throttleMs: () => to.uint(random.below(3)),
      }),
    () =>
      map({
        answer: text('produceMany'),
        offsets: list(number),
        results: list(() => map({ from: () => to.uint(random.below(2)), lsn: number, error })),
      }),
    () =>
      map({
        answer: text('describeTopic'),
        partitions: list(() => map(partitionFields)),
        epochs: list(() => map({ partitions: number, lsn: number, ends: list(number) })),
      }),
    () => map({ answer: text('initProducer'), producerId: number, producerEpoch: number }),
    () =>
      map({
        answer: text('shareFetch'),
        waitedMs: number,
        records: list(() =>
          map({
            topic: partitionFields.topic,
            partition: partitionFields.partition,
            acquired: list(run),
            items: itemsFrom({ at: random.below(4) }),
          }),
        ),
      }),
    () =>
      map({
        answer: text('shareAcknowledge'),
        refused: list(() =>
          map({
            topic: partitionFields.topic,
            partition: partitionFields.partition,
            offset: number,
            count: number,
          }),
        ),
      }),

    () =>
      map({
        answer: text(
          'subscribe',
          'subscribeMany',
          'joinGroup',
          'produce',
          'produceMany',
          'describeTopic',
          'initProducer',
          'commitOffsets',
          'openShareGroup',
          'shareFetch',
          'shareAcknowledge',
          'leaveShareGroup',
          'ping',
        ),
        error,
      }),
  ]
  const frames: Uint8Array[] = []
  for (let left = 1 + random.below(5); left > 0; left--) {
    to.begin()
    // Record pushes are the most common frames.
    ;(random.oneIn(3) ? (kinds[0] as Write) : random.pick(kinds))()
    const bytes = to.end()
    if (bytes.length < 2000) frames.push(...lengthBefore(bytes.slice()))
  }
  return Uint8Array.from(Buffer.concat(frames))
}
