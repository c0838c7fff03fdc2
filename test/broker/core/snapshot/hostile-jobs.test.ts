// `topicState` pages with valid checksums and invalid rows. Each is rejected, or leaves a queue that still works.

import { assert, constantFrom, dictionary, oneof, property, uint8Array } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { jobState } from '../../../../broker/applications/jobs/state/machine.ts'
import {
  cancellationKey,
  dueKey,
  expiryKey,
  idKey,
  resolvedKey,
} from '../../../../broker/applications/jobs/state/rows.ts'
import { packPage, topicRow } from '../../../../broker/core/snapshot/rows.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { jobsConfigKey } from '../../../../wire/jobs.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { type Frame, RawClient, rawBatch } from '../../../support/broker/gateway/raw-client.ts'

const fixture = useSnapshotFixture()
const restore = 'r'
const due = dueKey({ dueAt: 1, sequence: 0 })
const schedule = { value: Buffer.from('v'), headers: [] }
const owner = { name: 'User:ANONYMOUS', mechanism: 'none', superUser: true, address: '' }
const row = (key: Uint8Array, value: Frame): unknown => [key, Buffer.from(packFrame(value))]
const repeating = (repeat: Frame): unknown => row(due, { ...schedule, id: 'a', repeat, owner })
const resolved = (from: number, to: number): unknown => row(resolvedKey(from), { from, to })
const completed = (more: Frame): unknown => row(idKey('a'), { state: 'completed', ...more })

/** Starts a restore of the empty topics `work` and `work.failed`, which have the indexes 0 and 1. */
async function startRestore() {
  const { broker, url } = await fixture.broker({ loglet: 'memory' })
  const client = await RawClient.connect(url)
  fixture.open.push(client)
  for (const [index, role] of ['true', 'failed'].entries()) {
    const topic = index === 0 ? 'work' : 'work.failed'
    const config = { [jobsConfigKey]: role }
    const rows = [topicRow({ topic, config, createdAt: 1, epochs: [[1, []]], ranges: [[0, 0]] })]
    await client.call('restoreTopic', { restore, index, page: packPage(rows) })
  }
  const send = async (fields: Frame): Promise<unknown> => {
    const page = packFrame({ application: 'jobs', index: 0, items: [], ...fields })
    const { error } = await client.request('restoreState', { restore, kind: 'topicState', page })
    return (error as Frame | undefined)?.['code']
  }
  const finish = () => client.call('finishRestore', { restore, topics: 2 })
  return { client, send, finish, store: broker.machineOf(jobState).store }
}

const invalidRows: Readonly<Record<string, unknown>> = {
  'a row that is no pair': 7,
  'a key that is text': ['d', packFrame(schedule)],
  'an empty key': row(new Uint8Array(0), schedule),
  'a short due key': row(due.subarray(0, 8), schedule),
  'a key of the expiry index': row(Buffer.concat([expiryKey(1), idKey('a')]), {}),
  'a due time that does not fit': row(dueKey({ dueAt: 2 ** 48 - 1, sequence: 0 }), schedule),
  'a sequence that does not fit': row(dueKey({ dueAt: 1, sequence: 2 ** 48 - 1 }), schedule),
  'a value that is not msgpack': [due, Buffer.of(0xc1)],
  'a schedule without a value': row(due, {}),
  'an oversized schedule': row(due, { value: Buffer.alloc(300_000) }),
  'a repeating job without an owner': row(due, { ...schedule, id: 'a', repeat: { everyMs: 10 } }),
  'a repeating job without an id': row(due, { ...schedule, owner, repeat: { everyMs: 10 } }),
  'an interval of zero': repeating({ everyMs: 0 }),
  'an invalid cron expression': repeating({ cron: 'no' }),
  'an unknown time zone': repeating({ cron: '* * * * *', timeZone: 'Mars/Olympus' }),
  'an empty id': row(idKey(''), { state: 'completed' }),
  'an id that is not UTF-8': row(Buffer.of(0x69, 0xff), { state: 'completed' }),
  'an unknown state': completed({ state: 'other' }),
  'an expiry time that does not fit': completed({ expiresAt: 2 ** 50 }),
  'an oversized result': completed({ result: 'x'.repeat(100_000) }),
  'an oversized progress': completed({ progress: 'x'.repeat(2000) }),
  'a cancellation under another key': row(cancellationKey({ partition: 0, offset: 1 }), {
    partition: 0,
    offset: 2,
  }),
  'an empty range': resolved(3, 3),
}

describe("a page of a topic's jobs", () => {
  it.each(Object.keys(invalidRows))('is rejected as a whole for %s', async name => {
    const { send, store } = await startRestore()
    const code = await send({ items: [row(idKey('b'), { state: 'completed' }), invalidRows[name]] })
    expect(code).toMatch(/^(INVALID_REQUEST|LIMIT_EXCEEDED)$/)
    expect(store.bytes).toBe(0)
  })

  it('is rejected for too many rows, another application or a missing topic', async () => {
    const { send } = await startRestore()
    expect(await send({ items: Array(501).fill(row(due, schedule)) })).toBe('INVALID_REQUEST')
    for (const application of ['other', 'zookeeper', '__proto__'])
      expect(await send({ application, items: [7] }), application).toBe('INVALID_REQUEST')
    for (const index of [-1, 0.5, 'x', null]) expect(await send({ index })).toBe('INVALID_REQUEST')
    expect(await send({ index: 2 })).toBe('UNKNOWN_TOPIC')
  })

  it('cannot change a topic that is in use', async () => {
    const { client, finish, send, store } = await startRestore()
    const { topicId } = await client.call('openJobs', { topic: 'live' })
    const items = [row(due, schedule)]
    await finish()
    await send({ items, topicId })
    const page = packFrame({ application: 'jobs', items, topicId })
    await client.call('restoreState', { restore, kind: 'application', page })
    expect(store.bytes).toBe(0)
  })

  it('may have a repeating job whose last date has passed', async () => {
    const { client, finish, send } = await startRestore()
    expect(await send({ items: [repeating({ cron: '0 0 0 1 1 * 2020' })] })).toBeUndefined()
    await finish()
    await expect
      .poll(() => client.call('describeJobs', { topic: 'work' }))
      .toMatchObject({ queues: [{ scheduled: 0, waiting: 1 }] })
  })

  it('leaves failed jobs that can be discarded, although its ranges touch or overlap', async () => {
    const { client, finish, send } = await startRestore()
    for (const items of [[resolved(0, 2)], [resolved(2, 3), resolved(1, 2)], [resolved(0, 2)]])
      expect(await send({ index: 1, items })).toBeUndefined()
    await finish()
    const batch = rawBatch(Array.from({ length: 5 }, () => ({ value: 'v' })))
    await client.call('produce', { topic: 'work.failed', partition: 0, batch })
    const describeJobs = () => client.call('describeJobs', { topic: 'work' })
    expect(await describeJobs()).toMatchObject({ queues: [{ failed: 3 }] })
    expect(await client.call('discardJobs', { topic: 'work', all: true })).toMatchObject({
      count: 3,
    })
    expect(await describeJobs()).toMatchObject({ queues: [{ failed: 0 }] })
  })

  it('causes no internal error with any fields, and its rows are deleted with the topic', async () => {
    const { client, finish, send, store } = await startRestore()
    const position = { partition: 0, offset: 0 }
    const key = oneof(
      constantFrom<Uint8Array>(due, idKey('a'), cancellationKey(position), resolvedKey(0)),
      uint8Array({ maxLength: 14 }),
    )
    const base = { ...schedule, ...position, state: 'queued', from: 0, to: 1 }
    const names = ['id', 'repeat', 'owner', 'slot', 'position', 'expiresAt', 'failedOffset', 'to']
    const values = [0, 1, 2 ** 47, 2 ** 53 - 1, -1, 'a', null, [], {}, owner, position]
    const fields = dictionary(constantFrom(...names), constantFrom<unknown>(...values), {
      maxKeys: 3,
    })
    await assert(
      property(key, fields, async (each, more) => {
        expect(await send({ items: [row(each, { ...base, ...more })] })).not.toBe('INTERNAL')
      }),
      { numRuns: 500 },
    )
    expect(store.bytes).toBeGreaterThan(0)
    await finish()
    await client.call('getJobs', { topic: 'work', ids: ['a'] })
    await client.call('commitJobs', { jobs: [{ type: 'cancel', topic: 'work', id: 'a' }] })
    await expect
      .poll(() => client.call('describeJobs', { topic: 'work' }))
      .toMatchObject({ queues: [{ scheduled: 0 }] })
    await client.call('deleteTopic', { topic: 'work' })
    expect(store.bytes).toBe(0)
  })
})
