// Transactional producers, and the APIs that describe transactions.

import type { RequestOf } from '../../../../../wire/kafka/codec/api.ts'
import { offsetFetch } from '../../../../../wire/kafka/messages/offsets.ts'
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  describeProducers,
  describeTransactions,
  endTxn,
  initProducerId,
  listTransactions,
  txnOffsetCommit,
  writeTxnMarkers,
} from '../../../../../wire/kafka/messages/transactions.ts'
import type { Loose, Side } from '../../../../support/kafka/side.ts'
import {
  begin,
  coordinatorOf,
  end,
  member,
  type Producer,
  readCommitted,
  transactional,
  write,
} from '../../../../support/kafka/steps.ts'
import { type Case, suite, writing } from '../suite.ts'

type Init = Loose<RequestOf<typeof initProducerId>>

function initCase(change: Init): Case {
  return async side => {
    const transactionalId = `${side.own}-tx`
    await coordinatorOf(side, transactionalId, 1)
    const request = { transactionalId, transactionTimeoutMs: 60_000, ...change }
    await side.request(initProducerId, request)
    await side.request(initProducerId, request)
  }
}

/** An existing producer that initializes again, with the fields that `change` returns. */
function reinitCase(change: (producer: Producer) => Init): Case {
  return async side => {
    const producer = await transactional(side)
    const request = { ...producer, transactionTimeoutMs: 60_000, ...change(producer) }
    await side.request(initProducerId, request)
    await side.request(initProducerId, request)
  }
}

export const initProducerIdSuite = suite(initProducerId, {
  'a producer without a name': side =>
    side.request(initProducerId, { transactionalId: null, transactionTimeoutMs: 60_000 }),
  'a transactional id': initCase({}),
  'an empty name': initCase({ transactionalId: '' }),
  'no timeout': initCase({ transactionTimeoutMs: 0 }),
  'a timeout below 0': initCase({ transactionTimeoutMs: -1 }),
  'a timeout of a day': initCase({ transactionTimeoutMs: 86_400_000 }),
  'a producer that continues': reinitCase(() => ({})),
  'a producer with a future epoch': reinitCase(({ producerEpoch }) => ({
    producerEpoch: producerEpoch + 5,
  })),
  'a producer with another id': reinitCase(({ producerId }) => ({
    producerId: producerId + 1_000_000,
  })),
  'an id without an epoch': reinitCase(() => ({ producerEpoch: -1 })),
  'an epoch without an id': reinitCase(() => ({ producerId: -1 })),
  'an open transaction': writing(async side => {
    const producer = await transactional(side)
    const { fresh } = side.found
    await begin(side, producer, fresh)
    const { transactionalId, ...ids } = producer
    await write(side, fresh, { ...ids, attributes: 16 }, transactionalId)
    await side.request(initProducerId, { transactionalId, transactionTimeoutMs: 60_000 })
    await readCommitted(side, fresh)
  }),
})

type Change = (producer: Producer) => Partial<Producer>

const same: Change = () => ({})
const older: Change = ({ producerEpoch }) => ({ producerEpoch: producerEpoch - 1 })
const newer: Change = ({ producerEpoch }) => ({ producerEpoch: producerEpoch + 1 })
const otherProducer: Change = ({ producerId }) => ({ producerId: producerId + 1_000_000 })
const unnamed: Change = () => ({ transactionalId: 'none-at-all' })

function addPartitionsCase(
  change: Change,
  names?: readonly string[],
  partitions = [2, 3],
  before = 0,
): Case {
  return async side => {
    let producer = await transactional(side)
    for (let i = 0; i < before; i++) producer = await transactional(side)
    await coordinatorOf(side, 'none-at-all', 1)
    const topics = (names ?? [side.found.full.name]).map(name => ({ name, partitions }))
    const request = { ...producer, ...change(producer), topics }
    await side.request(addPartitionsToTxn, request)
    await end(side, producer, false)
  }
}

export const addPartitionsToTxnSuite = suite(addPartitionsToTxn, {
  'two partitions': addPartitionsCase(same),
  'a partition twice': addPartitionsCase(same, undefined, [2, 2]),
  'no topics': addPartitionsCase(same, []),
  'an unknown topic': addPartitionsCase(same, ['none-at-all']),
  'an unknown partition': addPartitionsCase(same, undefined, [2, 99]),
  'an old epoch': addPartitionsCase(older, undefined, [2], 1),
  'a future epoch': addPartitionsCase(newer),
  'the id of another producer': addPartitionsCase(otherProducer),
  'an unknown transactional id': addPartitionsCase(unnamed),
  'an empty transactional id': addPartitionsCase(() => ({ transactionalId: '' })),
})

const groupAdded =
  (change: Change, group = 'group'): Case =>
  async side => {
    const producer = await transactional(side)
    await coordinatorOf(side, 'none-at-all', 1)
    const groupId = group === '' ? '' : `${side.own}-${group}`
    await side.request(addOffsetsToTxn, { ...producer, ...change(producer), groupId })
    await end(side, producer, false)
  }

export const addOffsetsToTxnSuite = suite(addOffsetsToTxn, {
  'a group': groupAdded(same),
  'no group': groupAdded(same, ''),
  'a future epoch': groupAdded(newer),
  'the id of another producer': groupAdded(otherProducer),
  'an unknown transactional id': groupAdded(unnamed),
})

interface EndTxnOptions {
  readonly change?: Change
  readonly commits: readonly boolean[]
  /** Default true. */
  readonly isOpen?: boolean
}

function endTxnCase({ change = same, commits, isOpen = true }: EndTxnOptions): Case {
  return writing(async side => {
    const producer = await transactional(side)
    const { fresh } = side.found
    await coordinatorOf(side, 'none-at-all', 1)
    if (isOpen) {
      await begin(side, producer, fresh)
      const { transactionalId, ...ids } = producer
      await write(side, fresh, { ...ids, attributes: 16, count: 2 }, transactionalId)
    }
    let known: Partial<Producer> = {}
    let isEnded = false
    for (const committed of commits) {
      const request = { ...producer, ...known, ...change(producer), committed }
      const { errorCode, producerEpoch, producerId } = await side.request(endTxn, request)
      isEnded ||= errorCode === 0
      // The newest version returns a new id and epoch, which apply from then on.
      if (producerId >= 0) known = { producerId, producerEpoch }
    }
    if (isOpen) await readCommitted(side, fresh, !isEnded)
  })
}

export const endTxnSuite = suite(endTxn, {
  'a commit': endTxnCase({ commits: [true] }),
  'an abort': endTxnCase({ commits: [false] }),
  'a commit twice': endTxnCase({ commits: [true, true] }),
  'an abort twice': endTxnCase({ commits: [false, false] }),
  'an abort after a commit': endTxnCase({ commits: [true, false] }),
  'a commit after an abort': endTxnCase({ commits: [false, true] }),
  'a commit of nothing': endTxnCase({ commits: [true], isOpen: false }),
  'an abort of nothing': endTxnCase({ commits: [false], isOpen: false }),
  'a future epoch': endTxnCase({ change: newer, commits: [true] }),
  'the id of another producer': endTxnCase({ change: otherProducer, commits: [true] }),
  'an unknown transactional id': endTxnCase({ change: unnamed, commits: [true] }),
  'a commit that is sent again': writing(async side => {
    const producer = await transactional(side)
    await begin(side, producer, side.found.fresh)
    await side.request(endTxn, { ...producer, committed: true })
    await side.request(endTxn, { ...producer, committed: true })
  }),
  'a batch that comes late': writing(async side => {
    const producer = await transactional(side)
    const { fresh } = side.found
    await begin(side, producer, fresh)
    const { transactionalId, ...ids } = producer
    await write(side, fresh, { ...ids, attributes: 16 }, transactionalId)
    await side.request(endTxn, { ...producer, committed: true })
    await readCommitted(side, fresh)
    const batch = { ...ids, attributes: 16, baseSequence: 1 }
    side.note('Produce', { errorCode: await write(side, fresh, batch, transactionalId) })
  }),
})

interface Offsets {
  readonly change?: Change
  readonly request?: Loose<RequestOf<typeof txnOffsetCommit>>
  /** Default true. */
  readonly isAdded?: boolean
  readonly committed?: boolean
  readonly hasMember?: boolean
}

function offsetsOf(options: Offsets): Case {
  return async side => {
    const { change = same, committed = true, isAdded = true, request } = options
    const producer = await transactional(side)
    await coordinatorOf(side, 'none-at-all', 1)
    const groupId = `${side.own}-group`
    await coordinatorOf(side, groupId)
    if (options.hasMember === true) await member(side, groupId)
    if (isAdded) await side.prepare(addOffsetsToTxn, { ...producer, groupId }, 3)
    const partitions = [{ index: 0, offset: 4, metadata: 'here' }]
    await side.request(txnOffsetCommit, {
      ...producer,
      ...change(producer),
      groupId,
      topics: [{ ...side.found.full, partitions }],
      ...request,
    })
    const query = {
      groupId,
      topics: [{ ...side.found.full, partitions: [0] }],
      requireStable: true,
    }
    await side.request(offsetFetch, query, 7)
    await end(side, producer, committed)
    await side.requestUntil(offsetFetch, query, 7, ({ topics }) =>
      topics.every(({ partitions }) => partitions.every(({ errorCode }) => errorCode === 0)),
    )
  }
}

const wrong = { index: 99, offset: 4, metadata: null }

export const txnOffsetCommitSuite = suite(txnOffsetCommit, {
  'an offset that is committed': offsetsOf({}),
  'an offset that is aborted': offsetsOf({ committed: false }),
  'a group that was not added': offsetsOf({ isAdded: false }),
  'a future epoch': offsetsOf({ change: newer }),
  'the id of another producer': offsetsOf({ change: otherProducer }),
  'an unknown transactional id': offsetsOf({ change: unnamed }),
  'an unknown member': offsetsOf({ request: { memberId: 'made-up', generationOrEpoch: 3 } }),
  'an unknown member of a group that has one': offsetsOf({
    request: { memberId: 'made-up', generationOrEpoch: 1 },
    hasMember: true,
  }),
  'a non-member, while the group has a member': offsetsOf({ hasMember: true }),
  'an unknown topic': offsetsOf({
    request: { topics: [{ name: 'none-at-all', partitions: [wrong] }] },
  }),
  'no topics': offsetsOf({ request: { topics: [] } }),
})

const described =
  (isOpen: boolean): Case =>
  async side => {
    const producer = await transactional(side)
    if (isOpen) await begin(side, producer, { ...side.found.full, index: 2 })
    const { transactionalId } = producer
    await side.request(describeTransactions, { transactionalIds: [transactionalId] })
    await end(side, producer, true)
    const query = { transactionalIds: [transactionalId] }
    await side.requestUntil(describeTransactions, query, 0, ({ transactions }) =>
      transactions.every(({ state }) => !state.startsWith('Prepare')),
    )
  }

export const describeTransactionsSuite = suite(describeTransactions, {
  'an open one': described(true),
  'one that has not begun': described(false),
  'an unknown one': async side => {
    await coordinatorOf(side, 'none-at-all', 1)
    await side.request(describeTransactions, { transactionalIds: ['none-at-all'] })
  },
  'no name': side => side.request(describeTransactions, { transactionalIds: [''] }),
  none: side => side.request(describeTransactions, { transactionalIds: [] }),
})

/** Other cases run transactions concurrently. */
function listCase(request: Loose<RequestOf<typeof listTransactions>>): Case {
  return async side => {
    const producer = await transactional(side)
    await begin(side, producer, { ...side.found.full, index: 2 })
    const query = { states: [], producerIds: [], ...request }
    const response = await side.prepare(listTransactions, query, side.version)
    const own = response.transactions.filter(each => each.transactionalId.startsWith(side.own))
    side.note('ListTransactions', { ...response, transactions: own })
    await end(side, producer, false)
  }
}

export const listTransactionsSuite = suite(listTransactions, {
  all: listCase({}),
  'open ones': listCase({ states: ['Ongoing'] }),
  'ended ones': listCase({ states: ['CompleteCommit'] }),
  'a state that does not exist': listCase({ states: ['Sleeping'] }),
  'old ones': listCase({ durationMs: 60_000 }),
  'those of an unknown producer': listCase({ producerIds: [987_654_321] }),
  'a pattern': listCase({ transactionalIdPattern: '.*-tx' }),
  'a pattern without matches': listCase({ transactionalIdPattern: 'nobody' }),
  'an invalid pattern': listCase({ transactionalIdPattern: '(' }),
})

const producersAt = (side: Side, name: string, index: number) =>
  side.request(describeProducers, { topics: [{ name, partitions: [index] }] })

export const describeProducersSuite = suite(describeProducers, {
  'an open transaction': writing(async side => {
    const producer = await transactional(side)
    const { fresh } = side.found
    await begin(side, producer, fresh)
    const { transactionalId, ...ids } = producer
    await write(side, fresh, { ...ids, attributes: 16 }, transactionalId)
    await producersAt(side, fresh.name, fresh.index)
    await end(side, producer, true)
  }),
  'a partition without producers': side => producersAt(side, side.found.fresh.name, 0),
  'a producer without a transaction': writing(async side => {
    const { producerEpoch, producerId } = await transactional(side)
    const { fresh } = side.found
    await write(side, fresh, { producerEpoch, producerId })
    await producersAt(side, fresh.name, fresh.index)
  }),
  'an unknown topic': side => producersAt(side, 'none-at-all', 0),
  'an unknown partition': side => producersAt(side, side.found.full.name, 99),
  'no topics': side => side.request(describeProducers, { topics: [] }),
})

export const writeTxnMarkersSuite = suite(writeTxnMarkers, {
  'an abort by an operator': writing(async side => {
    const producer = await transactional(side)
    const { fresh } = side.found
    await begin(side, producer, fresh)
    const { transactionalId, ...ids } = producer
    await write(side, fresh, { ...ids, attributes: 16 }, transactionalId)
    const topics = [{ name: fresh.name, partitions: [fresh.index] }]
    const marker = { ...ids, committed: false, topics, coordinatorEpoch: 0 }
    await side.request(writeTxnMarkers, { markers: [marker] })
    await readCommitted(side, fresh)
  }),
  'no markers': side => side.request(writeTxnMarkers, { markers: [] }),
})
