// The oracle for reads. A reader gets each stored record once and in order. If it has read records that were lost, it
// is told so, and then either gets all records that the log has now, or fails with an error that names the event.

import assert from 'node:assert/strict'
import type { Client, LogloomError } from '../../../../client/index.ts'
import type { RecoveryClient, RunningClient } from '../types.ts'
import {
  checkError,
  createLatch,
  createTopic,
  findDuplicates,
  isLossWarning,
  knowsHistory,
  numbered,
  readTopic,
  settle,
  waitFor,
} from './checks.ts'
import { inScenarios, type Scenario, type ScenarioContext } from './scenarios.ts'

export interface Sink {
  /** The application's handler. For the last record before the event, it returns only after the event. */
  readonly handle: (value: unknown) => Promise<void>
  readonly onGap: () => void
}

export interface Source {
  /** Also creates the topic if it is missing. */
  readonly append: (client: Client, name: string, values: readonly string[]) => Promise<unknown>
  readonly read: (client: Client, name: string) => Promise<readonly string[]>
}

export interface Reader extends Omit<RecoveryClient, 'start'> {
  /** Reads until the client is closed. */
  readonly run: (context: ScenarioContext, sink: Sink) => Promise<unknown>
  readonly source?: Source
  readonly scenarios?: readonly Scenario[]
  /** Records may be repeated or reordered. */
  readonly isAtLeastOnce?: boolean
  /** It copies each record to the topic `NAME.out` in a transaction, which must happen exactly once. */
  readonly hasOutput?: boolean
  /** Its position is a plain offset, so it cannot notice that offsets are reused. */
  readonly hasPlainOffset?: boolean
  /** It stops if its position is lost. The SDK's other readers stop only with `LOG_LOST`. */
  readonly isStrict?: boolean
}

const heldValue = 'at-risk-held'
/** More than a reader has read before the event. */
const overtakingRecords = 10

const topicSource: Source = {
  append: (client, topic, values) =>
    client.producer().sendBatch(values.map(value => ({ topic, key: 'key', value }))),
  read: readTopic,
}

export function readerClients(reader: Reader): readonly RecoveryClient[] {
  return inScenarios({ ...reader, start: context => start(reader, context) }, reader.scenarios)
}

async function start(reader: Reader, context: ScenarioContext): Promise<RunningClient> {
  const { name, event, inspector, warnings } = context
  const { source = topicSource } = reader
  const received: string[] = []
  const handler = createLatch()
  let failure: LogloomError | undefined
  let hasGap = false
  const append = async (values: readonly string[]): Promise<unknown> =>
    source.append(await inspector(), name, values)
  const readOutput = async (): Promise<string[]> => readTopic(await inspector(), `${name}.out`)
  const receive = async (values: readonly string[]): Promise<void> => {
    const missing = (): readonly string[] => values.filter(value => !received.includes(value))
    await waitFor(
      () => failure !== undefined || missing().length === 0,
      () => `it did not get ${missing().join()}`,
    )
    if (failure !== undefined && !context.isRecovered()) throw failure
  }
  const awaitOutput = async (values: readonly string[]): Promise<void> => {
    if (reader.hasOutput !== true) return
    await createTopic(await inspector(), `${name}.out`)
    let output: readonly string[] = []
    const isComplete = async (): Promise<boolean> => {
      output = await readOutput()
      return failure !== undefined || values.every(value => output.includes(value))
    }
    await waitFor(isComplete, () => `its output has only ${output.join()}`)
    assert.equal(findDuplicates(output).join(), '', `it processed records twice: ${output.join()}`)
  }
  const sink: Sink = {
    handle: async value => {
      received.push(String(value))
      if (value === heldValue) await handler.opened
    },
    onGap: () => {
      hasGap = true
      context.observe('gap')
    },
  }
  const first = numbered('before', 2)
  await append(first)
  void settle(reader.run(context, sink).then(() => assert.fail('it ended without an error'))).then(
    error => {
      failure = error
    },
  )
  await receive(first)
  await awaitOutput(first)
  context.defer(handler.open)
  return {
    advance: async () => {
      await append([...numbered('at-risk', 3), heldValue])
      await receive([heldValue])
    },
    overtake: () => append(numbered('other', overtakingRecords)),
    resume: async () => {
      handler.open()
      // The manual states this limit. Such a reader must still continue once the log has passed its offset.
      const maySkip =
        event.offsets === 'reused' &&
        (reader.hasPlainOffset === true || context.kind === 'older SDK')
      await append([...numbered('after', maySkip ? overtakingRecords : 0), 'last'])
      const stored = await source.read(await inspector(), name)
      const required = maySkip ? ['last'] : stored
      await receive(reader.isAtLeastOnce === true ? required : ['last'])
      await awaitOutput(required)
      assert(!received.includes('"foreign"'), 'it got the records of another topic')
      if (failure !== undefined) {
        const mayStop = !knowsHistory(context) || reader.isStrict === true || event.isLong === true
        if (!mayStop && failure.code !== 'LOG_LOST') throw failure
        return checkError(context, failure)
      }
      const skipped = stored.filter(value => !received.includes(value))
      if (maySkip) return skipped.length > 0 && context.observe('skips')
      assert(skipped.length === 0, `it skipped ${skipped.join()}`)
      const wasTold = hasGap || warnings.some(isLossWarning)
      const surviving = received.filter(value => stored.includes(value))
      if (event.loses === 'nothing') assert(!wasTold, 'nothing was lost, but it was told of a gap')
      if (reader.isAtLeastOnce === true) return
      if (surviving.length < received.length && event.offsets !== 'continue') {
        assert(wasTold, 'it was not told that records that it has read are lost')
      }
      if (wasTold && findDuplicates(surviving).length > 0) context.observe('repeats')
      else assert.equal(surviving.join(), stored.join(), `it got ${received.join()}`)
    },
  }
}
