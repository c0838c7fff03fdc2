// Runs one sequence on both brokers, a step at a time, and stops at the first difference that is not accepted.

import { randomBytes } from 'node:crypto'
import { deleteTopics } from '../../../../wire/kafka/messages/topics.ts'
import { compareFields, type FieldDifference } from '../compare/differences.ts'
import { type AcceptedDifference, findAccepted } from './accepted-differences.ts'
import { Clients } from './clients.ts'
import { NoResponse, type Target, timeoutMs } from './connections.ts'
import { takeDelayedResponses } from './operations/classic-groups.ts'
import { closeSession } from './operations/fetch-sessions.ts'
import { topicCount } from './scripts/choices.ts'
import { Statistics } from './statistics.ts'
import { runStep, type Step } from './step.ts'

export interface Brokers {
  readonly kafka: Target
  readonly logloom: Target
}

export interface Failure {
  /** The steps that have run. The last one shows the differences. */
  readonly steps: readonly Step[]
  readonly differences: readonly FieldDifference[]
}

export interface RunOptions {
  readonly statistics?: Statistics
  /** Called with Kafka's result of each step. */
  readonly onStep?: (step: Step, result: unknown) => void
}

type Pair = readonly [kafka: Clients, logloom: Clients]

/** Record timestamps are in the future, within the default limit, so that lookups by time never find a marker. */
const timeAheadMs = 1_800_000
/**
 * A sequence takes a few seconds. On an overloaded machine it stops before time changes its results: consumer sessions
 * expire after 45 s, and Logloom removes aborted records after a minute.
 */
const durationMsMax = 38_000

export async function runSequence(
  brokers: Brokers,
  steps: readonly Step[],
  { onStep, statistics = new Statistics() }: RunOptions = {},
): Promise<Failure | undefined> {
  const prefix = `gen${randomBytes(5).toString('hex')}-`
  const time = Date.now() + timeAheadMs
  const pair: Pair = [
    new Clients(brokers.kafka, true, prefix, time),
    new Clients(brokers.logloom, false, prefix, time),
  ]
  const startedAt = performance.now()
  statistics.sequences++
  try {
    for (const [i, step] of steps.entries()) {
      if (performance.now() - startedAt > durationMsMax) {
        statistics.tooSlow++
        return undefined
      }
      // If only one broker accepts a change, a dry run shows that before their states differ.
      const hasDryRun = 'validateOnly' in step && !step.validateOnly
      for (const each of hasDryRun ? [{ ...step, validateOnly: true }, step] : [step]) {
        const { accepted, result, unexpected } = await compareStep(pair, each, statistics)
        onStep?.(each, result)
        if (unexpected.length > 0) return { steps: steps.slice(0, i + 1), differences: unexpected }
        if (accepted.some(({ endsSequence }) => endsSequence)) return undefined
        if (accepted.length > 0 && hasDryRun) break
      }
    }
    statistics.completed++
    return undefined
  } finally {
    await Promise.all(pair.map(cleanUp))
  }
}

async function compareStep(pair: Pair, step: Step, statistics: Statistics) {
  const [kafka, logloom] = pair
  kafka.facts.clear()
  const results = await Promise.all(pair.map(clients => observe(clients, step)))
  const [ofKafka, ofLogloom] = results
  let delayed: readonly Record<string, object>[] = [{}, {}]
  if ('group' in step && ofKafka !== undefined) {
    const first = await takeDelayedResponses(kafka, step.group)
    delayed = [first, await takeDelayedResponses(logloom, step.group, Object.keys(first))]
  }
  const left = kafka.normalizer.flatten({
    ...(ofKafka ?? { isSkipped: true }),
    delayed: delayed[0],
  })
  const right = logloom.normalizer.flatten({
    ...(ofLogloom ?? { isSkipped: true }),
    delayed: delayed[1],
  })
  const { differences, fields } = compareFields(left, right)
  statistics.addStep(step, ofKafka, delayed[0] ?? {}, fields)
  const facts = new Set([...kafka.facts, ...kafka.lastingFacts])

  const accepted = new Set<AcceptedDifference>()
  const unexpected: FieldDifference[] = []
  for (const difference of withoutConsequences(differences)) {
    const found = findAccepted({ ...difference, step, facts, fields: [left, right] })
    if (found === undefined) unexpected.push(difference)
    else accepted.add(found)
  }
  for (const each of accepted) statistics.addAccepted(each)
  return { accepted: [...accepted], unexpected, result: Object.fromEntries(left) }
}

async function observe(clients: Clients, step: Step): Promise<object | undefined> {
  try {
    return await runStep(clients, step)
  } catch (error) {
    if (error instanceof NoResponse) return { none: error.message }
    throw error
  }
}

/** If two error codes differ, so do the other fields of their element. */
function withoutConsequences(differences: readonly FieldDifference[]): readonly FieldDifference[] {
  const codes = differences.filter(({ path }) => /(^|\.)(errorCode|none)$/.test(path))
  const elementOf = ({ path }: FieldDifference): string => path.replace(/[^.]*$/, '')
  return differences.filter(each => {
    const cause = codes.find(code => each.path.startsWith(elementOf(code)))
    return cause === undefined || cause === each
  })
}

/** Frees what a broker has only a limited number of: open files and fetch sessions. */
async function cleanUp(clients: Clients): Promise<void> {
  const names = Array.from({ length: topicCount }, (_, topic) => clients.topicName(topic))
  try {
    for (const consumer of clients.sessions.keys()) await closeSession(clients, { consumer })
    await clients.connections.request(deleteTopics, 4, { names, timeoutMs }, 'cleanup')
  } finally {
    clients.connections.close()
  }
}
