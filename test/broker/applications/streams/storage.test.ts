// Streams meet expiry, restarts, retention, trims, snapshots, metrics and the other protocols.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
// A broker imports it on the first request, and under load vitest needs longer for that than KafkaJS waits.
import '../../../../broker/kafka/adapter.ts'
import type { Client, CreateStreamOptions } from '../../../../client/index.ts'
import { abandoned as abandonedResult } from '../../../client/stream/dead-writer.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { startSilentPipe } from '../../../support/client/silent-pipe.ts'
import { httpUrl, metric, scrape } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'
import { closed, missing, readAll, stalledSource } from './helpers.ts'

const fixture = useSnapshotFixture()

async function start(options: StartBrokerOptions = { loglet: 'memory' }) {
  const running = await fixture.broker(options)
  return { running, client: await fixture.clientOf(running.url) }
}

async function created(client: Client, name: string, options: CreateStreamOptions = {}) {
  const stream = client.stream(name)
  await stream.create(options)
  await stream.append(name)
  return stream
}

const expiryOf = (client: Client, name: string): Promise<unknown> =>
  until(async () => (await client.stream(name).describe()) === undefined)

describe('a stream', () => {
  it('expires under a waiting reader once its writer is gone, but not while a pipe waits for its source', async () => {
    const { client, running } = await start()
    const piped = await created(client, 'piped', { ttlMs: 3000 })
    const piping = piped.pipeFrom(stalledSource().source).catch((error: unknown) => error)
    const abandoned = await created(client, 'abandoned', { ttlMs: 3000 })
    expect(await readAll(abandoned)).toMatchObject({ values: ['abandoned'], error: missing })
    await expect(abandoned.append('late')).rejects.toMatchObject(missing)
    expect(await piped.describe()).toMatchObject({ state: 'open' })
    await expect.poll(() => metric(running, 'logloom_streams_expired_total')).toBe(1)
    await piped.close()
    expect(await piping).toMatchObject(closed)
  })

  it.each(['long-poll', 'sse'])(
    'expires under a reader that repeats its %s request',
    async live => {
      const { client, running } = await start()
      await created(client, 'idle', { ttlMs: 1000 })
      const url = httpUrl(running, `/v1/stream/idle?offset=now&live=${live}`)
      const statuses: Promise<number>[] = []
      while ((await client.stream('idle').describe()) !== undefined) {
        statuses.push(fetch(url).then(response => response.text().then(() => response.status)))
        await sleep(200)
      }
      expect(await Promise.all(statuses)).toContain(live === 'sse' ? 200 : 404)
    },
  )

  it('keeps its content, state and deadline across a switch and a restart', async () => {
    const options = { data: join(fixture.directory, 'data'), loglet: 'file' }
    const first = await start(options)
    await (await created(first.client, 'failed')).fail('why')
    await first.client.admin().switchLog('striped:2:file')
    await created(first.client, 'open')
    for (const name of ['short', 'resumed']) await created(first.client, name, { ttlMs: 3000 })
    await first.client.close()
    await first.running.close()
    const overdueAt = Date.now() + 3500
    await until(() => Date.now() > overdueAt)
    const { client } = await start(options)
    // By now the task has run, but it waits for clients to reconnect.
    await until(() => Date.now() > overdueAt + 600)
    expect(await client.stream('resumed').append('more')).toBe(1)
    expect(await readAll(client.stream('failed'))).toMatchObject({
      values: ['failed'],
      error: { details: { reason: 'why' } },
    })
    expect(await client.stream('open').append('more')).toBe(1)
    await expiryOf(client, 'short')
  })

  it('is exempt from retention, and is not read without a beginning that a forced trim has removed', async () => {
    const options = {
      data: join(fixture.directory, 'data'),
      loglet: 'file',
      logRetentionMs: '1ms' as never,
    }
    const { client, running } = await start(options)
    const stream = await created(client, 'kept')
    await client.producer().send('topic', { value: 'old' })
    await until(async () => {
      running.broker.enforceRetention()
      return (await client.admin().describeTopic('topic')).partitions[0]?.startOffset === 1
    })
    expect(await readAll(stream, { until: 'end' })).toEqual({ values: ['kept'] })
    const lsn = await client.snapshot()
    await stream.append('rest')
    await expect(client.admin().trimLog(lsn)).rejects.toThrow('/kept')
    await client.admin().trimLog(lsn, { force: true })
    expect(await readAll(stream)).toMatchObject({ values: [], error: { code: 'OFFSET_TRIMMED' } })
    expect(await readAll(stream, { onGap: () => {}, until: 'end' })).toEqual({ values: ['rest'] })
    expect((await fetch(httpUrl(running, '/v1/stream/kept'))).status).toBe(410)
  })

  it('cannot be reached as a topic, and has no metrics of its own', async () => {
    const { client, running } = await start()
    await readAll(await created(client, 'hidden'), { limit: 1 })
    const admin = client.admin()
    for (const attempt of [
      () => client.producer().send('/hidden', { value: 'x' }),
      () => client.transaction(tx => tx.send('/hidden', { value: 'x' })),
      () => client.read('/hidden', { until: 'end' }).opened(),
      () => admin.createTopic('/new'),
      () => admin.deleteTopic('/hidden'),
      () => admin.alterTopic('/hidden', { 'retention.ms': '1ms' }),
    ])
      await expect(async () => attempt()).rejects.toMatchObject({ code: 'INVALID_TOPIC_NAME' })
    const kafka = new Kafka({ brokers: [new URL(running.url).host], logLevel: logLevel.NOTHING })
    const kafkaAdmin = kafka.admin()
    fixture.open.push({ close: () => kafkaAdmin.disconnect() })
    expect(await kafkaAdmin.listTopics()).toEqual([])
    expect(await admin.listTopics()).toEqual([])
    const page = await scrape(running)
    expect(page).not.toContain('hidden')
    expect(page).toMatch(/^logloom_\w+_total\{topic="\/"\} 1$/m)
    expect(await metric(running, 'logloom_streams')).toBe(1)
  })

  it('is listed and deleted on the command line', async () => {
    const { client, running } = await start()
    await (await created(client, 'a/1', { ttlMs: 60_000 })).close()
    const cli = (...args: string[]) => run(['stream', ...args, '--url', running.url])
    expect((await cli('list', 'a/')).stdout).toMatch(/^a\/1 +ended +1 .* after 60 s idle$/m)
    expect(await cli('delete', 'a/1')).toMatchObject({ stdout: 'deleted stream a/1\n' })
    expect((await cli('delete', 'a/1')).stderr).toContain('stream a/1 does not exist')
  })
})

describe('a snapshot', () => {
  it('has the streams as of its position, although they are deleted and recreated meanwhile', async () => {
    const { client, running } = await start()
    await (await created(client, 'ended')).close()
    const replaced = await created(client, 'replaced')
    await created(client, 'short', { ttlMs: 60_000 })
    await connected(running.url, connection => {
      const call = connection.call.bind(connection)
      let changing: Promise<unknown> | undefined
      const change = async (): Promise<void> => {
        await replaced.delete()
        await replaced.create()
        await replaced.append('new')
      }
      connection.call = async (op, ...rest) => {
        if (op === 'fetch') await (changing ??= change())
        return call(op, ...rest)
      }
      return createSnapshot(connection, fixture.snapshot)
    })
    expect(await readAll(replaced, { until: 'end' })).toEqual({ values: ['new'] })

    const target = await start()
    await connected(target.running.url, each => restoreSnapshot(each, fixture.snapshot))
    const restored = (name: string) => target.client.stream(name)
    expect(await readAll(restored('ended'))).toEqual({ values: ['ended'] })
    await restored('replaced').pipeFrom(['more'])
    expect(await readAll(restored('replaced'))).toEqual({ values: ['replaced', 'more'] })
    expect(await restored('short').describe()).toMatchObject({ ttlMs: 60_000, endOffset: 1 })
  })

  it('restores the stream of a pipe as failed, since that writer cannot continue', async () => {
    const { client, running } = await start()
    const { finish } = await startSilentPipe(client, 'piping')
    await (await startSilentPipe(client, 'piped')).finish()
    await connected(running.url, async connection => {
      await createSnapshot(connection, fixture.snapshot)
      expect(await finish()).toBeUndefined()
      await restoreSnapshot(connection, fixture.snapshot, { prefix: 'old-' })
    })
    expect(await readAll(client.stream('old-piping'))).toMatchObject(abandonedResult)
    expect(await readAll(client.stream('old-piped'))).toEqual({ values: ['a', 'b'] })
  })

  it('restores streams under a prefix, and not over existing ones', async () => {
    const { client, running } = await start()
    await (await created(client, 'a/b')).close()
    await connected(running.url, async connection => {
      await createSnapshot(connection, fixture.snapshot)
      await expect(restoreSnapshot(connection, fixture.snapshot)).rejects.toMatchObject({
        code: 'TOPIC_EXISTS',
      })
      await restoreSnapshot(connection, fixture.snapshot, { prefix: 'old-' })
    })
    expect(await readAll(client.stream('old-a/b'))).toEqual({ values: ['a/b'] })
  })
})
