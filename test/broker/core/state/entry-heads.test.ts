// Entry version 3: a broker that reads only the head reaches the same state as the one that has the batches.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Command, PartitionBatch } from '../../../../broker/core/state/commands.ts'
import type { BatchSummary } from '../../../../broker/core/state/entry/batch-summary.ts'
import { EntryFormatError } from '../../../../broker/core/state/entry/command-format.ts'
import { batchesOf } from '../../../../broker/core/state/entry/command-writer.ts'
import {
  encodeEntry,
  encodeEntryWithHead,
  parseEntry,
} from '../../../../broker/core/state/entry/entry.ts'
import { splitByPartition } from '../../../../broker/core/state/entry/entry-pieces.ts'
import { entryBytesMax } from '../../../../loglets/contract.ts'
import { headOf } from '../../../../loglets/entry-head.ts'
import { noKey } from '../../../../loglets/pieces.ts'
import { dataFrame } from '../../../../loglets/striped/frame.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'
import { joinBytes } from '../../../../wire/bytes/join-bytes.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'

const header = { session: 1, sequence: 2, stamp: 3 }
const empty = new Uint8Array(0)

function part(valueBytes: number, topicId = 1): PartitionBatch {
  const batch = encodeBatch([{ value: 'v'.repeat(valueBytes) }], { now: valueBytes })
  return { topicId, partition: 0, batch, header: readBatchHeader(batch) }
}

const produce = (valueBytes: number, topicId = 1): Command => ({
  type: 'produce',
  ...part(valueBytes, topicId),
})

const anyPart = fc.oneof(fc.nat(150), fc.nat(6000)).map(bytes => part(bytes))
const anyCommand = fc.oneof<fc.Arbitrary<Command>[]>(
  fc
    .record(
      { expect: fc.nat(), partitions: fc.nat(), joins: fc.constant(true) },
      { requiredKeys: [] },
    )
    .chain(fields => anyPart.map(one => ({ type: 'produce', ...one, ...fields }))),
  fc.array(anyPart, { maxLength: 3 }).map(batches => ({
    type: 'publish',
    producer: { id: 4, epoch: 5, sequence: 6 },
    batches,
    expect: [{ topicId: 1, partition: 0, offset: 2 }],
    maps: [[1, 3]],
  })),
  anyPart.map(one => ({
    type: 'relocate',
    moves: [
      { topicId: 1, partition: 0, base: 0, lsn: 1, start: 2, batch: empty },
      { ...one, base: 1, lsn: 2, start: 40 },
    ],
  })),
  anyPart.map(({ batch, header }) => ({
    type: 'restoreBatches',
    topicId: 1,
    partition: 0,
    after: 0,
    items: [
      { offset: 0, next: 1, timestamp: 5, batch, header },
      { offset: 1, next: 9, timestamp: 5, batch: empty, removed: true },
    ],
  })),
  fc.nat(5000).map(n => ({ type: 'alterTopic', topicId: 1, config: { long: 'x'.repeat(n) } })),
)

/** Drops what apply cannot see. */
function summarized(value: unknown): unknown {
  return JSON.parse(
    JSON.stringify(value, (key, field) => {
      if (key === 'head') return undefined
      if (key === 'batch') return field.length
      if (key !== 'header' || !('span' in field)) return field
      const { count, span, maxTimestamp, producerId, producerEpoch, baseSequence, kafka } =
        field as BatchSummary
      const summary = { count, span, maxTimestamp, producerId, producerEpoch, baseSequence }
      return { ...summary, transactional: kafka?.transactional }
    }),
  )
}

describe('an entry with a head', () => {
  it('parses to the proposed commands from its head alone, and locates each batch', async () => {
    const commandLists = fc.array(anyCommand, { maxLength: 5 })
    await fc.assert(
      fc.property(commandLists, fc.boolean(), (commands, together) => {
        const encoded = encodeEntryWithHead(together ? { ...header, together } : header, commands)
        const whole = joinBytes(encoded.buffers)
        expect(whole.length).toBe(encoded.bytes)
        for (const bytes of [whole, headOf(whole) ?? whole, joinBytes(encoded.parsed.head)])
          expect(summarized(parseEntry(bytes))).toEqual(summarized(encoded.parsed))
        commands.forEach((command, i) => {
          batchesOf(command).forEach(({ batch }, n) => {
            const start = encoded.parsed.commands[i]?.batchStarts[n] as number
            expect(Buffer.compare(whole.subarray(start, start + batch.length), batch)).toBe(0)
          })
        })
      }),
      { seed: 33, numRuns: 200 },
    )
  })

  it('keeps the signs of Kafka’s producer fields and the range of Logloom’s', () => {
    const one = part(200)
    const kafka = { transactional: true, appendTime: false }
    for (const fields of [
      { producerId: 2 ** 53 - 1, producerEpoch: 2 ** 32 - 1, baseSequence: 2 ** 32 - 1 },
      { producerId: 7, producerEpoch: -1, baseSequence: -1, kafka },
    ]) {
      const command: Command = { type: 'produce', ...one, header: { ...one.header, ...fields } }
      const { parsed } = encodeEntryWithHead(header, [command])
      expect(summarized(parseEntry(joinBytes(parsed.head)))).toEqual(summarized(parsed))
    }
  })

  it('takes 61 bytes of head per batch', () => {
    const commands = Array.from({ length: 10 }, () => produce(16_000))
    const whole = joinBytes(encodeEntryWithHead(header, commands).buffers)
    expect(headOf(whole)?.length).toBe(44 + 10 * 61)
  })

  it('keeps the batches of other commands in the head, where apply can read them', () => {
    const tiny = part(1)
    const { parsed } = encodeEntryWithHead(header, [produce(500), { type: 'produce', ...tiny }])
    const [, second] = parseEntry(joinBytes(parsed.head)).commands
    expect(second?.command).toMatchObject({ batch: tiny.batch })
  })

  it('is not written without a body, or if summaries would exceed the size limit', () => {
    const large = part(1000)
    const count = Math.floor(entryBytesMax / (large.batch.length + 13))
    const batches = Array.from({ length: count }, () => large)
    const lists: Command[][] = [[produce(1)], [{ type: 'publish', batches, expect: [] }]]
    for (const commands of lists)
      expect(encodeEntryWithHead(header, commands).bytes).toBe(encodeEntry(header, commands).bytes)
  })

  it('is rejected if a byte of its head is changed, or if it ends inside the head or the body', () => {
    const whole = joinBytes(encodeEntryWithHead(header, [produce(200)]).buffers)
    const headBytes = headOf(whole)?.length as number
    for (let at = 0; at < whole.length; at++) {
      if (at !== headBytes)
        expect(() => parseEntry(whole.subarray(0, at))).toThrow(EntryFormatError)
      const corrupt = whole.with(at, (whole[at] as number) ^ 1)
      if (at < headBytes) expect(() => parseEntry(corrupt)).toThrow(EntryFormatError)
    }
  })

  it('that arrives early is stored without its records, and takes effect after a restart', async () => {
    const manual = new ManualMachine()
    manual.hasHeads = true
    const topicId = manual.createTopic()
    await manual.swapped(produce(300, topicId), produce(50_000, topicId), () => manual.commit())
    const rows = manual.store.range({ low: Uint8Array.of(7), high: Uint8Array.of(8) })
    expect(rows.map(([, value]) => value.length < 300)).toEqual([true])
    const rebuilt = await manual.rebuilt()
    expect(rebuilt.digest()).toEqual(manual.machine.digest())
    const stored = manual
      .index(topicId, rebuilt)
      .map(({ lsn, start, length }) => manual.entries[lsn]?.subarray(start, start + length))
    expect(stored).toEqual([part(300).batch, part(50_000).batch].map(b => new Uint8Array(b)))
  })
})

describe('the pieces of an entry for a grouped block', () => {
  it('hold each batch whole, with at most 64 bytes before it, in any version and framing', async () => {
    const flags = fc.record({
      hasHead: fc.boolean(),
      isFramed: fc.boolean(),
      isJoined: fc.boolean(),
    })
    await fc.assert(
      fc.property(fc.array(anyCommand, { maxLength: 6 }), flags, (commands, how) => {
        const { buffers, parsed } = (how.hasHead ? encodeEntryWithHead : encodeEntry)(
          header,
          commands,
        )
        const entry = how.isFramed ? dataFrame(buffers) : buffers
        const pieces = splitByPartition(how.isJoined ? [joinBytes(entry)] : entry)
        const batches = parsed.commands
          .flatMap(({ batchStarts }, i) =>
            batchesOf(commands[i] as Command).map(({ batch: { length } }, n) => ({
              end: (batchStarts[n] as number) + Number(how.isFramed) + length,
              length,
            })),
          )
          .filter(({ length }) => length > 0)
          .sort((a, b) => a.end - b.end)
        const keyed = pieces
          .map(({ key, end }, i) => ({ key, end, length: end - (pieces[i - 1]?.end ?? 0) }))
          .filter(({ key }) => key !== noKey)
        expect(keyed.map(({ end }) => end)).toEqual(batches.map(({ end }) => end))
        const framings = keyed.map(({ length }, i) => length - (batches[i]?.length ?? 0))
        expect(framings.filter(bytes => bytes < 0 || bytes > 64)).toEqual([])
      }),
    )
  })

  it('have a key for each partition, in the order of topics and partitions', () => {
    const commands = [1, 2].flatMap(topicId =>
      [0, 1, 999].map(
        (partition): Command => ({ type: 'produce', ...part(10, topicId), partition }),
      ),
    )
    const keys = splitByPartition(encodeEntry(header, commands).buffers).map(({ key }) => key)
    expect(keys.filter((key, i) => key > (keys[i - 1] ?? noKey))).toHaveLength(commands.length)
  })

  it('are none for other bytes', () => {
    const whole = joinBytes(encodeEntryWithHead(header, [produce(1000)]).buffers)
    for (const entry of [[Uint8Array.of(0)], [Uint8Array.of(1)], [empty, whole.subarray(0, 50)]])
      expect(splitByPartition(entry)).toEqual([])
  })
})
