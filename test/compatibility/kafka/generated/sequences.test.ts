// The parts of the generated comparison with Kafka that need no broker.

import { expect, it } from 'vitest'
import { findAccepted } from './accepted-differences.ts'
import { generate } from './generate.ts'
import { OffsetMap } from './offset-map.ts'
import type { Failure } from './sequence.ts'
import { shrink } from './shrink.ts'
import { Statistics } from './statistics.ts'
import { operations, type Step } from './step.ts'

it('a seed determines its sequence, which can be replayed from JSON', () => {
  expect(JSON.parse(JSON.stringify(generate(7)))).toEqual(generate(7))
  expect(generate(7)).not.toEqual(generate(8))
})

it('the sequences use each operation', () => {
  const steps = Array.from({ length: 100 }, (_, seed) => generate(seed)).flat()
  expect([...new Set(steps.map(({ op }) => op))].sort()).toEqual(Object.keys(operations).sort())
})

it('offsets are mapped around markers, and a duplicate batch counts once', () => {
  const map = new OffsetMap()
  map.append(0, 2)
  map.append(3, 1)
  map.append(0, 2)
  expect([-1, 0, 2, 3, 4, 6].map(offset => map.toLogloom(offset))).toEqual([-1, 0, 2, 2, 3, 3])
  expect([1, 2, 3, 4].map(offset => map.toKafka(offset, 6))).toEqual([1, 3, 6, 7])
})

it('shrinking keeps only the steps and list elements that cause the same difference', async () => {
  const cause: Step = {
    op: 'deleteOffsets',
    group: 9,
    partitions: [
      [9, 0],
      [9, 1],
      [9, 2],
    ],
  }
  const effect: Step = { op: 'reconcile', group: 9 }
  const run = async (steps: readonly Step[]): Promise<Failure> => {
    const hasCause = steps.some(
      step => step.op === 'deleteOffsets' && step.partitions.join().includes('9,1'),
    )
    return { steps, differences: [{ path: 'errorCode', kafka: 0, logloom: hasCause ? 25 : 69 }] }
  }
  const { steps } = await shrink(await run([...generate(1), cause, ...generate(2), effect]), run)
  expect(steps).toEqual([{ ...cause, partitions: [[9, 1]] }, effect])
})

it('an accepted difference needs its circumstances', () => {
  const step: Step = { op: 'deleteGroup', version: 2, group: 0 }
  const observed = {
    step,
    path: 'errorCode',
    kafka: 0,
    logloom: 69,
    fields: [new Map(), new Map()] as const,
  }
  const facts = new Set(['a group has neither members nor offsets'] as const)
  expect(findAccepted({ ...observed, facts })).toBeDefined()
  expect(findAccepted({ ...observed, facts: new Set() })).toBeUndefined()
  expect(findAccepted({ ...observed, facts, logloom: 68 })).toBeUndefined()
})

it('a run in which both brokers only reject requests has made no progress', () => {
  const statistics = new Statistics()
  statistics.addStep({ op: 'reconcile', group: 0 }, { groups: [{ errorCode: 15 }] }, {}, 1)
  expect(statistics.findLackOfProgress(false)).toEqual([
    'only 0 of 1 steps succeeded',
    'no batch was fetched',
  ])
})
