// Scripts of producers. They mostly follow the protocol, with retries, gaps, restarts and late requests in between.

import { produce } from '../../../../../wire/kafka/messages/records.ts'
import { initProducerId } from '../../../../../wire/kafka/messages/transactions.ts'
import type { TopicPartition } from '../clients.ts'
import type { Batch } from '../operations/producers.ts'
import type { Step } from '../step.ts'
import type { Choices, Script } from './choices.ts'
import { commitOf } from './groups.ts'

function batchesFor(random: Choices, partitions: readonly TopicPartition[]): readonly Batch[] {
  return partitions.map(at => ({
    at,
    count: random.pick([1, 1, 2, 3, 5, 12]),
    time: 10 * random.below(10),
    ...random.rarely(6, { kind: random.pick(['gzip', 'keyless'] as const) }),
  }))
}

export function* plainProducer(random: Choices, producer: number): Script {
  for (;;) {
    const batches = batchesFor(random, random.partitions(3))
    yield { op: 'produce', version: random.version(produce, 12), producer, batches, isPlain: true }
  }
}

export function* idempotentProducer(random: Choices, producer: number): Script {
  const sender = { version: random.version(produce, 12), producer }
  const version = random.version(initProducerId, 5)
  const init = { op: 'initProducer', version, producer, transactionalId: null } as const
  yield { ...init, resumes: false }
  for (;;) {
    yield { op: 'produce', ...sender, batches: batchesFor(random, random.partitions(2)) }
    if (random.oneIn(2)) yield irregularWrite(random, sender)
    if (random.oneIn(8)) yield { op: 'bumpEpoch', producer }
    if (random.oneIn(20)) yield { ...init, resumes: random.oneIn(2) }
  }
}

function irregularWrite(random: Choices, sender: { version: number; producer: number }): Step {
  const late = random.rarely(5, { isLate: true })
  if (random.oneIn(2)) return { op: 'retryProduce', ...sender, ...late, age: random.size(8) }
  const gap = late ?? { gap: random.pick([1, 1, 7, -1]) }
  return { op: 'produce', ...sender, ...gap, batches: batchesFor(random, random.partitions(1)) }
}

/** The versions of a client with or without KIP-890, which adds partitions implicitly and bumps the epoch each time. */
function transactionVersions(random: Choices) {
  if (random.oneIn(2)) return { isImplicit: true, init: 5, produce: 12, add: 3, commit: 5, end: 5 }
  return random.pick([
    { isImplicit: false, init: 5, produce: 11, add: 3, commit: 4, end: 4 },
    { isImplicit: false, init: 4, produce: 9, add: 3, commit: 3, end: 3 },
    { isImplicit: false, init: 3, produce: 8, add: 1, commit: 3, end: 1 },
    { isImplicit: false, init: 1, produce: 7, add: 0, commit: 1, end: 0 },
  ])
}

export function* transactionalProducer(
  random: Choices,
  producer: number,
  transactionalId: number,
): Script {
  const versions = transactionVersions(random)
  const using = (version: number) => ({ version, producer })
  const init = { op: 'initProducer', ...using(versions.init), transactionalId } as const
  const isExplicit = (): boolean => !versions.isImplicit && !random.oneIn(12)
  const late = () => random.rarely(15, { isLate: true })
  yield { ...init, resumes: false }
  for (;;) {
    for (let writes = random.pick([0, 1, 1, 1, 2, 3]); writes > 0; writes--) {
      const partitions = random.partitions(2)
      if (isExplicit())
        yield { op: 'addToTransaction', ...using(versions.add), ...late(), partitions }
      yield { op: 'produce', ...using(versions.produce), batches: batchesFor(random, partitions) }
      if (random.oneIn(5)) yield irregularWrite(random, using(versions.produce))
    }
    if (random.oneIn(2)) {
      const commit = commitOf(random, random.below(2), versions.commit >= 3 && random.oneIn(2))
      const { group } = commit
      if (isExplicit())
        yield { op: 'addGroupToTransaction', ...using(versions.add), ...late(), group }
      yield { op: 'commitInTransaction', ...using(versions.commit), ...late(), ...commit }
      if (random.oneIn(2)) yield stableOffsets(random, group)
    }
    if (random.oneIn(4)) yield inspection(random, transactionalId)
    const end = { op: 'endTransaction', ...using(versions.end), commits: !random.oneIn(3) } as const
    if (!random.oneIn(8)) yield end
    // With KIP-890, a retry has the former epoch.
    const retry = { ...end, ...(versions.isImplicit && { isLate: true as const }) }
    if (random.oneIn(6)) yield random.oneIn(3) ? { ...retry, commits: !end.commits } : retry
    if (random.oneIn(8)) yield irregularWrite(random, using(versions.produce))
    if (random.oneIn(4))
      yield { ...init, ...late(), resumes: versions.init >= 3 && random.oneIn(2) }
    if (random.oneIn(6)) yield inspection(random, transactionalId)
  }
}

function stableOffsets(random: Choices, group: number): Step {
  const partitions = random.oneIn(3) ? [] : random.partitions(3)
  const version = random.between(7, 9)
  return { op: 'fetchOffsets', version, group, partitions, member: null, requireStable: true }
}

function inspection(random: Choices, transactionalId: number): Step {
  return random.pick<Step>([
    { op: 'describeTransaction', transactionalId },
    { op: 'describeProducers', at: random.partition() },
    { op: 'listTransactions', states: random.pick([[], ['Ongoing'], ['Empty', 'CompleteAbort']]) },
  ])
}
