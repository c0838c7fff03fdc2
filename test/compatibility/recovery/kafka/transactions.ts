// A transaction is whole or absent, and its commit says which. Transaction N writes `tN` to two topics, and commits
// an offset. Each case divides the same steps differently around the recovery point and the event.
//
// Each offset is for another group, because librdkafka 2.16 hangs if a group's cached coordinator has been down:
// https://github.com/confluentinc/librdkafka/issues/5511

import assert from 'node:assert/strict'
import { isKnownToBroker } from '../oracle/checks.ts'
import type { ClientContext, RecoveryClient, RunningClient } from '../types.ts'
import { readValues } from './checks.ts'
import { Driver, type DriverResponse, type Library } from './driver.ts'

interface TransactionCase {
  /** The number of steps before the recovery point. Step 0 opens the producer, and each transaction has five. */
  readonly safe: number
  /** The number of steps before the event. The rest belongs to transaction 3. */
  readonly done: number
  /** The remaining step is in flight during the event. */
  readonly isInFlight?: true
  /** The libraries that need a new producer if the end of the log is lost. */
  readonly fatalIn?: readonly Library[]
}

const cases: Readonly<Record<string, TransactionCase>> = {
  idle: { safe: 11, done: 11 },
  open: { safe: 13, done: 13 },
  'lost-epochs': { safe: 6, done: 13 },
  'lost-records': { safe: 11, done: 14 },
  'lost-half': { safe: 13, done: 15, fatalIn: ['librdkafka', 'kafkajs'] },
  lost: { safe: 11, done: 15, fatalIn: ['librdkafka', 'kafkajs'] },
  committing: { safe: 15, done: 15, isInFlight: true, fatalIn: ['librdkafka', 'kafkajs'] },
  'lost-id': { safe: 0, done: 13, fatalIn: ['java', 'kafkajs'] },
}

export function transactionClients(library: Library): readonly RecoveryClient[] {
  return Object.entries(cases).map(([name, each]) => ({
    name: `${library}-transaction-${name}`,
    kind: 'Kafka',
    appliesTo: isKnownToBroker,
    start: context => start(library, each, context),
  }))
}

async function start(
  library: Library,
  { safe, done, isInFlight, fatalIn = [] }: TransactionCase,
  context: ClientContext,
): Promise<RunningClient> {
  const { event, name, observe } = context
  const driver = Driver.shared(library, context)
  const open = `open ${name} transactional`
  const steps = [open, ...[1, 2, 3].flatMap(n => transactionSteps(name, n))]
  const createTopics = async (): Promise<unknown> =>
    (await context.inspector()).admin().createTopics([name, `${name}-credits`])
  await createTopics()
  await driver.run(...steps.slice(0, safe))
  let finishing: Promise<DriverResponse> | undefined
  return {
    advance: () => driver.run(...steps.slice(safe, done)),
    interrupt: () => {
      if (isInFlight) finishing = driver.attempt(...steps.slice(done))
    },
    overtake: async () => event.loses === 'everything' && createTopics(),
    resume: async () => {
      const { status, message } = await (finishing ?? driver.attempt(...steps.slice(done)))
      const abort = status === 'abortable' ? await driver.attempt(`abort ${name}`) : undefined
      if (status !== 'ok' && abort?.status !== 'ok') await driver.run(open)
      // An abort can be disconnected like any step: kafkajs asks random brokers, including those that no longer exist.
      const isFatal = status === 'fatal' || /^(abortable|fatal)$/.test(abort?.status ?? '')
      const isCommitted = await checkAtomic(context, 3)
      if (status === 'ok' || status === 'abortable') {
        assert.equal(isCommitted, status === 'ok', `the result was wrong: ${status} ${message}`)
      }
      if (status === 'abortable' || status === 'fatal') {
        observe(isFatal ? 'new producer' : 'abort')
        assert.notEqual(event.loses, 'nothing', message)
        const mayBeFatal = event.loses !== 'tail' || fatalIn.includes(library)
        assert(!isFatal || mayBeFatal, `${message} ${abort?.message ?? ''}`)
      }
      await driver.run(...transactionSteps(name, 4))
      assert(await checkAtomic(context, 4), 'the next transaction is absent')
    },
  }
}

function transactionSteps(name: string, n: number): readonly string[] {
  const sends = [name, `${name}-credits`].map(topic => `send ${name} ${topic} t${n}`)
  return [`begin ${name}`, ...sends, `offset ${name} ${name}-${n}`, `commit ${name}`]
}

/** Returns whether transaction `n` is committed. */
async function checkAtomic(context: ClientContext, n: number): Promise<boolean> {
  const { inspector, name } = context
  const count = async (topic: string): Promise<number> =>
    (await readValues(context, topic)).filter(value => value === `t${n}`).length
  const admin = (await inspector()).admin()
  const { offsets } = await admin.fetchOffsets(`${name}-${n}`)
  const hasOffset = offsets.length > 0
  const parts = [await count(name), await count(`${name}-credits`), Number(hasOffset)]
  assert.equal(
    new Set(parts).size,
    1,
    `transaction ${n} has these debits, credits and offsets: ${parts.join()}`,
  )
  return hasOffset
}
