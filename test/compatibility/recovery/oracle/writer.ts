// The oracle for writes. What is acknowledged after the event is stored once, what is rejected is absent, and a
// transaction is whole or absent. After an error that names the event, the same client must be able to write again.

import assert from 'node:assert/strict'
import type { Client, LogloomError } from '../../../../client/index.ts'
import type { ClientContext, RecoveryClient, RunningClient } from '../types.ts'
import { checkError, findDuplicates, numbered, readTopic, settle } from './checks.ts'
import { bypassProxies, inScenarios, type Scenario, type ScenarioContext } from './scenarios.ts'

export interface WriterSession {
  /** Creates the table or stream unless it exists. The application calls it at its start, and after an error. */
  readonly create?: () => Promise<unknown>
  /** `lane` selects one of the concurrent writers. */
  readonly write: (value: string, lane: number) => PromiseLike<unknown>
}

export interface Writer extends Omit<RecoveryClient, 'start'> {
  readonly open: (context: ClientContext) => Promise<WriterSession>
  /** For each part of a write, a function that reads the stored values. By default, the client's topic. */
  readonly parts?: readonly ((client: Client, name: string) => Promise<readonly string[]>)[]
  readonly lanes?: number
  /** The manual says that a lost response fails the call with `OUTCOME_UNKNOWN`. */
  readonly isNotRetried?: boolean
  readonly scenarios?: readonly Scenario[]
}

type Expectation = 'stored' | 'absent' | 'either'

/** As in the table of errors in docs/develop/client.md. */
const unknownOutcomes = ['OUTCOME_UNKNOWN', 'TIMEOUT', 'CONNECTION_CLOSED', 'UNKNOWN_PRODUCER']

export function writerClients(writer: Writer): readonly RecoveryClient[] {
  return inScenarios({ ...writer, start: context => start(writer, context) }, writer.scenarios)
}

async function start(writer: Writer, context: ScenarioContext): Promise<RunningClient> {
  const expected = new Map<string, Expectation>()
  /** Writes a value on each lane, and returns the errors. */
  const attempt = async (session: WriterSession, prefix: string): Promise<LogloomError[]> => {
    const writes = numbered(prefix, writer.lanes ?? 1).map(async (value, lane) => {
      const error = await settle(session.write(value, lane))
      const isSafe =
        context.event.loses === 'nothing' ||
        context.isRecovered() ||
        (prefix === 'before' && context.keepsStart)
      expected.set(value, error ? expectAfter(error) : isSafe ? 'stored' : 'either')
      return error ?? []
    })
    return (await Promise.all(writes)).flat()
  }
  const write = async (session: WriterSession, prefixes: readonly string[]): Promise<void> => {
    for (const prefix of prefixes) {
      const [error] = await attempt(session, prefix)
      if (error !== undefined) throw error
    }
  }
  const session = await writer.open(context)
  await session.create?.()
  await write(session, ['before'])
  let inFlight: readonly Promise<LogloomError[]>[] = []
  return {
    advance: () => write(session, ['at-risk']),
    interrupt: () => {
      inFlight = numbered('in-flight', 2).map(prefix => attempt(session, prefix))
    },
    // If a new writer gets the id of a running one, their batches have the same sequence numbers and sizes.
    overtake: async () => {
      const other = await writer.open({ ...bypassProxies(context), instance: 'other' })
      await other.create?.()
      await write(other, numbered('other-before', 2))
      await Promise.all(numbered('other-pair', 2).map(prefix => write(other, [prefix])))
      await write(other, ['other-last'])
    },
    resume: async () => {
      const errors = (await Promise.all(inFlight))
        .flat()
        .filter(({ code }) => !(writer.isNotRetried === true && code === 'OUTCOME_UNKNOWN'))
      errors.push(...(await attempt(session, 'first')))
      if (errors.length > 0) await session.create?.()
      await write(session, numbered('after', 2))
      await verify(writer, context, expected)
      for (const error of errors) checkError(context, error)
    },
  }
}

function expectAfter({ code, details, message }: LogloomError): Expectation {
  // The other batches of a corrupt entry can still be read.
  if (code === 'LOG_LOST' && message.includes('Idempotency-Key')) return 'either'
  return unknownOutcomes.includes(code) && details?.['outcome'] !== 'not-written'
    ? 'either'
    : 'absent'
}

async function verify(
  { parts = [readTopic] }: Writer,
  { inspector, name, event }: ClientContext,
  expected: ReadonlyMap<string, Expectation>,
): Promise<void> {
  const client = await inspector()
  const stored = await Promise.all(parts.map(read => read(client, name)))
  const faults = stored.flatMap(findDuplicates).map(value => `${value} is stored twice`)
  for (const value of new Set([...expected.keys(), ...stored.flat()])) {
    const count = stored.filter(part => part.includes(value)).length
    const expectation = expected.get(value) ?? 'absent'
    if (expectation === 'stored' && count < parts.length) {
      faults.push(`${value} was acknowledged, but is not stored`)
    } else if (expectation === 'absent' && count > 0) {
      faults.push(`${value} was rejected or never sent, but is stored`)
    } else if (count % parts.length !== 0 && event.loses !== 'records') {
      faults.push(`${value} is stored in part`)
    }
  }
  assert(faults.length === 0, `${faults.length} faults: ${faults.slice(0, 3).join('; ')}`)
}
