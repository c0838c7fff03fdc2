// A broker uploads its mirror's large blocks from a worker thread, and loses nothing if that thread crashes.
//
// Areas: loglets/mirror, loglets/s3

import { createHash } from 'node:crypto'
import type { Worker } from 'node:worker_threads'
import { expect, it, onTestFinished } from 'vitest'
import { readAll, send } from '../../../../support/broker/cluster/storage-brokers.ts'
import { mirrored, untilMirrored } from '../../../../support/broker/start/mirrored.ts'
import { until } from '../../../../support/until.ts'

/** The workers that have responded to an upload. */
function watchUploaders(): Set<Worker> {
  const uploaders = new Set<Worker>()
  const watch = (worker: Worker): void => {
    worker.on('message', reply => reply.result?.status === 200 && uploaders.add(worker))
  }
  process.on('worker', watch)
  onTestFinished(() => void process.off('worker', watch))
  return uploaders
}

/** 600 kB that compression does not shrink much. */
const valueOf = (i: number): string =>
  createHash('shake256', { outputLength: 450_000 }).update(`${i}`).digest('base64')

it.each(['is closed', 'crashes'])('the mirror has all records if the thread %s', async end => {
  const uploaders = watchUploaders()
  const { primary, s3, start, warnings } = await mirrored('primary')
  const values: string[] = []
  const sendSome = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) {
      values.push(valueOf(values.length))
      await send(primary, values.at(-1) as string)
    }
    await untilMirrored(primary)
  }
  for (let round = 0; round < 10 && uploaders.size === 0; round++) await sendSome()
  const [worker = expect.fail('no worker has uploaded a block')] = uploaders
  if (end === 'crashes') {
    // The block is stored, but the response is lost with the thread.
    s3.after = ({ body }) => {
      if (body.length < 400_000) return undefined
      s3.after = () => undefined
      void worker.terminate()
      return 'silence'
    }
  }
  await sendSome()
  if (end === 'crashes') await until(() => worker.threadId === -1)
  await primary.close()
  expect(worker.threadId).toBe(-1)
  expect(warnings).toEqual(end === 'crashes' ? [expect.stringContaining('upload thread')] : [])
  const copied = await readAll(await start({ promote: true }))
  expect(copied.map(value => values.indexOf(value as string))).toEqual([...values.keys()])
})
