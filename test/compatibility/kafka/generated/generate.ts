// Generates the sequence of a seed by interleaving the scripts of several clients. Each seed uses only some of the
// clients, so that those get far enough to meet each other.

import {
  settingsAdministrator,
  topicAdministrator,
  topicCreation,
} from './scripts/administrators.ts'
import { Choices, type Script } from './scripts/choices.ts'
import { reader, sessionConsumer } from './scripts/consumers.ts'
import { classicGroup, consumerGroup, groupAdministrator } from './scripts/groups.ts'
import { idempotentProducer, plainProducer, transactionalProducer } from './scripts/producers.ts'
import type { Step } from './step.ts'

const interleavedSteps = 80

export function generate(seed: number): readonly Step[] {
  const random = new Choices(seed)
  const scripts = chooseScripts(random)
  const steps = [topicCreation(random, 0), topicCreation(random, 1)]
  for (let i = 0; i < interleavedSteps; i++) steps.push(random.pick(scripts).next().value)
  return [...steps, ...finalReads]
}

/** A script is listed as often as its weight. */
function chooseScripts(random: Choices): readonly Script[] {
  const group = (number: number): Script =>
    random.oneIn(2) ? classicGroup(random, number) : consumerGroup(random, number)
  const candidates: readonly (readonly [percent: number, weight: number, script: Script])[] = [
    [50, 1, plainProducer(random, 0)],
    [40, 3, idempotentProducer(random, 1)],
    [70, 4, transactionalProducer(random, 2, 0)],
    [30, 3, transactionalProducer(random, 3, 1)],
    // It fences producer 2, and is fenced by it.
    [20, 1, transactionalProducer(random, 4, 0)],
    [100, 2, reader(random)],
    [40, 2, sessionConsumer(random, 0)],
    [70, 5, group(0)],
    [30, 4, group(1)],
    // The group changes its protocol if it becomes empty.
    [10, 2, group(0)],
    [50, 2, groupAdministrator(random)],
    [50, 1, topicAdministrator(random)],
    [35, 4, settingsAdministrator(random)],
  ]
  return candidates.flatMap(([percent, weight, script]) =>
    random.below(100) < percent ? Array.from({ length: weight }, () => script) : [],
  )
}

const everything = (
  [
    [0, 0],
    [0, 1],
    [1, 0],
  ] as const
).map(at => ({ at, percent: 0 }))
const unlimited = { maxBytes: 1 << 20, partitionMaxBytes: 1 << 20 }
const allOffsets = { version: 9, partitions: [], requireStable: false, member: null }

/** These show a difference that no earlier step has read. */
const finalReads: readonly Step[] = [0, 1].flatMap((i): readonly Step[] => [
  { op: 'fetch', version: 12, isolationLevel: i, positions: everything, ...unlimited },
  { op: 'fetchOffsets', group: i, ...allOffsets },
  { op: 'describeGroup', version: 5, group: i },
])
