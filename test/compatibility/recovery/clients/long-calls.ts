// Single SDK calls that last through the event.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import type { LogloomError } from '../../../../client/index.ts'
import { checkError, collect, createTable, readStream, settle, waitFor } from '../oracle/checks.ts'
import { connectClient, inScenarios, type ScenarioContext } from '../oracle/scenarios.ts'
import type { RecoveryClient, RunningClient } from '../types.ts'

export const longCalls: readonly RecoveryClient[] = [
  { name: 'stream-pipe', covers: ['Stream.pipeFrom'], start: startPipe },
  { name: 'job-result', covers: ['Jobs.result'], start: startJobResult },
  { name: 'lock-waiter', covers: ['Table.lock'], start: startLockWaiter },
].flatMap(client => inScenarios({ ...client, kind: 'SDK' }, ['ahead', 'new']))

/** If `pipeFrom` resolves, the stream has all of the source, or its readers learn of the gap. */
async function startPipe(context: ScenarioContext): Promise<RunningClient> {
  const { name, inspector } = context
  const stream = (await connectClient(context)).stream(name)
  await stream.create()
  const source = new PassThrough({ objectMode: true })
  const piping = settle(stream.pipeFrom(source))
  const read = async (): Promise<string> => (await readStream(await inspector(), name)).join('')
  const write = async (chunk: string): Promise<void> => {
    source.write(chunk)
    await waitFor(
      async () => (await read()).endsWith(chunk),
      () => `${chunk} is not stored`,
    )
  }
  await write('before ')
  return {
    advance: () => write('at-risk '),
    interrupt: () => source.write('in-flight '),
    resume: async () => {
      source.end('after')
      const error = await piping
      const stored = (await inspector()).stream(name)
      // The broker waits only 10 s for the writer, and the test may keep it away for longer.
      if (
        error?.code === 'STREAM_CLOSED' &&
        (await stored.describe())?.reason === 'the writer stopped responding'
      )
        return
      if (error !== undefined) return checkError(context, error)
      const text = await read()
      if (text === 'before at-risk in-flight after') return
      assert(context.event.loses !== 'nothing' && text.endsWith('after'), `the stream has: ${text}`)
      assert(
        await settle(collect(stored.read())),
        `the stream ended well for its writer and readers, with: ${text}`,
      )
    },
  }
}

/** A caller that waits for a job gets its result, or an error if the job was lost. */
async function startJobResult(context: ScenarioContext): Promise<RunningClient> {
  const jobs = (await connectClient(context)).jobs(context.name)
  await jobs.add('input', { id: 'job' })
  const result = jobs.result('job')
  const outcome = settle(result)
  return {
    advance: async () => {},
    resume: async () => {
      const working = jobs.work(() => 'output')
      const error = await Promise.race([outcome, working])
      if (error) checkError(context, error)
      else assert.equal(await result, 'output')
    },
  }
}

/** A caller that waits for a lock gets it once the row is gone, and not before. */
async function startLockWaiter(context: ScenarioContext): Promise<RunningClient> {
  const { name, inspector, event } = context
  const client = await connectClient(context)
  await createTable(client, name)
  let waiting: Promise<LogloomError | undefined>
  let isFree = false
  return {
    advance: async () => {
      const table = client.table(name)
      await table.put('key', 'taken')
      const work = (): void =>
        assert(isFree || event.loses !== 'nothing', 'it got a lock that was taken')
      waiting = settle(table.lock('key', work, { ttlMs: 150_000 }))
    },
    resume: async () => {
      await createTable(client, name)
      const table = (await inspector()).table(name)
      isFree = true
      if ((await table.get('key'))?.value === 'taken') await table.delete('key')
      const error = await waiting
      if (error !== undefined) checkError(context, error)
    },
  }
}
