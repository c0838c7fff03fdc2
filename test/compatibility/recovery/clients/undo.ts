// An operator who restores deleted topics from the history: one that was deleted before the recovery point, and one
// after it. The first restore is also in flight during the event.

import assert from 'node:assert/strict'
import { Admin } from '../../../../client/admin/admin.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { checkError, createTopic, readTopic, settle } from '../oracle/checks.ts'
import type { ClientContext, RecoveryClient, RunningClient } from '../types.ts'

export const undoClient: RecoveryClient = {
  name: 'undo',
  kind: 'SDK',
  covers: ['Admin.restore'],
  start,
}

async function start(context: ClientContext): Promise<RunningClient> {
  const { event, inspector, name } = context
  const [early, late] = [`${name}.early`, `${name}.late`]
  const open = async (url: string): Promise<Connection> => {
    const connection = await openConnection(url, {})
    context.defer(() => connection.close())
    return connection
  }
  const write = async (topic: string, value: string): Promise<void> => {
    await createTopic(await inspector(), topic)
    await (await inspector()).producer().send(topic, { value })
  }
  /** @returns a time at which the topic existed with all its records */
  const remove = async (topic: string): Promise<number> => {
    const client = await inspector()
    // The deletion must have a later millisecond.
    const time = Date.now()
    while (Date.now() <= time + 1) await client.admin().ping()
    await client.admin().deleteTopic(topic)
    return time
  }
  const proxied = await open(context.urls[0] as string)
  await proxied.call('setHistory', { windowMs: 3_600_000 })
  await Promise.all([write(early, 'before'), write(late, 'before')])
  const earlyTime = await remove(early)
  let lateTime = 0
  let interrupted: Promise<unknown> | undefined
  return {
    advance: async () => {
      await write(late, 'at-risk')
      lateTime = await remove(late)
    },
    interrupt: () => {
      interrupted = settle(restore(proxied, early, earlyTime))
    },
    resume: async () => {
      // The operator ends that command, and repeats it.
      await proxied.close()
      await interrupted
      const direct = await open(context.directUrl())
      const restoreAndRead = async (topic: string, time: number): Promise<string[] | undefined> => {
        const error = await settle(restore(direct, topic, time))
        if (error === undefined) return readTopic(await inspector(), `${topic}.restored`)
        checkError(context, error)
        const topics = await (await inspector()).admin().listTopics()
        assert(
          !topics.some(each => each.topic === `${topic}.restored`),
          'a failed restore left a topic',
        )
        return undefined
      }
      const first = await restoreAndRead(early, earlyTime)
      if (first !== undefined) assert.deepEqual(first, ['before'])
      const second = await restoreAndRead(late, lateTime)
      // A copy of the log has no gap where its tail is missing.
      const expected =
        event.loses === 'tail' && /copy|rollback|forced-primary$/.test(event.name)
          ? ['before']
          : ['before', 'at-risk']
      if (second !== undefined) assert.deepEqual(second, expected)
    },
  }
}

function restore(connection: Connection, topic: string, time: number): Promise<unknown> {
  const rename = { [topic]: `${topic}.restored` }
  return new Admin(connection).restore({ asOf: new Date(time), topics: [topic], rename })
}
