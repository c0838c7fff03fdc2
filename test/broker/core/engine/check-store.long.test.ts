// An incomplete bucket is rejected, or has the whole log. Accepting the loss reuses no offset.

import { describe, expect, it } from 'vitest'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { encodeSealBlock } from '../../../../loglets/block/format.ts'
import { blockKey, blockPrefix, isBlockKey } from '../../../../loglets/block/keys.ts'
import { encodeChain, lastSegment } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { locationOf } from '../../../../loglets/s3/s3-address.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import {
  accessDenied,
  bucketSpec,
  produce,
  readAll,
  type SimBroker,
  SimBucket,
} from './sim-bucket.ts'

const tierSpec = 's3://tier'
const values = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `v${i}`)
const nextOffset = ({ broker }: SimBroker): number =>
  broker.topicByName('t')?.partitions[0]?.next ?? 0
const keysOf = (bucket: SimBucket, spec?: string): string[] =>
  [...bucket.storeOf(spec).objects.keys()].sort()

interface History {
  readonly bucket: SimBucket
  readonly records: readonly string[]
  readonly next: number
}

/** A crashed broker's log with a trimmed, a tiered, a sealed and an open segment, and two checkpoints. */
async function writeHistory(spec: string, hasCheckpoints: boolean): Promise<History> {
  let history: History | undefined
  await SimBucket.run(async bucket => {
    const running = await bucket.start({ spec, location: bucketSpec })
    const { broker } = running
    for (let segment = 0; segment < 3; segment++) {
      await produce(running, ...values(6))
      if (hasCheckpoints && segment === 1) await broker.trimLog(4, true)
      await broker.sealLog()
    }
    await broker.moveSegment(1, tierSpec)
    await produce(running, ...values(14))
    await bucket.driver.sleep(1000)
    history = { bucket, records: await readAll(running), next: nextOffset(running) }
    running.process.kill()
  })
  return history as History
}

async function rejectionOf(started: Promise<unknown>): Promise<LogloomError> {
  const error = await started.then(
    () => undefined,
    (error: unknown) => error,
  )
  expect(error).toMatchObject({ code: 'LOG_LOST' })
  return error as LogloomError
}

/** Starts on a damaged copy. @returns the error message, or undefined if the log is whole */
async function startOnCopy(
  history: History,
  damage: (copy: SimBucket) => Promise<void>,
  version?: number,
): Promise<string | undefined> {
  let message: string | undefined
  await SimBucket.run(async bucket => {
    await bucket.copyFrom(history.bucket, version)
    await damage(bucket)
    const started = await bucket
      .start({ acceptLoss: 'loss-00000000' })
      .catch((error: LogloomError) => error)
    if (!(started instanceof Error)) return expect(await readAll(started)).toEqual(history.records)
    expect(started).toMatchObject({ code: 'LOG_LOST' })
    expect(
      bucket.requests.filter(({ kind }) => ['create', 'remove', 'write'].includes(kind)),
    ).toEqual([])
    message = started.message
    const { loss } = started.details
    if (typeof loss === 'string') await acceptAndContinue(bucket, loss, history)
    else expect(message).toContain('no complete checkpoint')
  }, 2)
  return message
}

async function acceptAndContinue(
  bucket: SimBucket,
  acceptLoss: string,
  history: History,
): Promise<void> {
  const accepted = await bucket.start({ acceptLoss })
  await produce(accepted, 'new')
  expect(nextOffset(accepted)).toBeGreaterThan(history.next)
  const records = await readAll(accepted)
  const unknown = records.filter(record => record !== 'lost' && !history.records.includes(record))
  expect(unknown).toEqual([`${nextOffset(accepted) - 1}:new`])
  accepted.process.kill()

  const again = await bucket.start({ acceptLoss: '' })
  const { broker, log } = again
  expect(await readAll(again)).toEqual(records)
  for (const { index } of log.chain.segments.slice(0, -1))
    await broker.moveSegment(index, 's3://moved')
  expect(await readAll(again)).toEqual(records)
  await broker.trimLog(broker.applied, true)
  expect(await broker.verifyLog()).toMatchObject({ ok: true })
}

describe.each([
  [bucketSpec, true],
  [bucketSpec, false],
  [`striped:2:${bucketSpec}`, true],
])('a copy of %s (checkpoints: %s)', (spec, hasCheckpoints) => {
  it('is whole or rejected without any one object, except the last blocks', async () => {
    const history = await writeHistory(spec, hasCheckpoints)
    const { bucket } = history
    const open = keysOf(bucket).filter(key => key.startsWith('000003-') && isBlockKey(key))
    const { concurrency } = bucket.storeOf()
    const last = open.filter((key, i) => open[i + concurrency]?.split('/')[0] !== key.split('/')[0])
    let rejected = 0
    for (const at of [bucketSpec, tierSpec])
      for (const key of keysOf(bucket, at).filter(key => !last.includes(key))) {
        const message = await startOnCopy(history, copy => copy.storeOf(at).remove([key]))
        if (message === undefined) continue
        expect(message).toContain(key.replace(/\/m\/2\..*/, '/m/2.'))
        rejected++
      }
    expect(rejected).toBeGreaterThan(20)
  })

  it('is whole or rejected with any older metastore', async () => {
    const history = await writeHistory(spec, hasCheckpoints)
    const messages: (string | undefined)[] = []
    for (let version = 1; version <= history.bucket.versions.length; version++)
      messages.push(await startOnCopy(history, async () => {}, version))
    expect(messages[0]).toContain('the metastore is outdated')
    expect(messages.at(-1)).toBeUndefined()
  })
})

it('rejects a trimmed log without checkpoints', async () => {
  const message = await startOnCopy(await writeHistory(bucketSpec, true), copy =>
    copy.storeOf().remove(keysOf(copy).filter(key => /^checkpoint-.*\/b\//.test(key))),
  )
  expect(message).toMatch(/checkpoint-\S+\/b\/0+ is missing/)
})

it.each([bucketSpec, `striped:2:${bucketSpec}`])(
  'rejects a metastore from before the log left %s',
  async spec => {
    let history: History | undefined
    await SimBucket.run(async bucket => {
      const running = await bucket.start({ spec })
      await produce(running, 'a')
      await running.broker.switchLog('etcd://other')
      await produce(running, 'b')
      history = { bucket, records: await readAll(running), next: nextOffset(running) }
    })
    expect(await startOnCopy(history as History, async () => {}, 1)).toContain(
      'metastore is outdated',
    )
  },
)

it('needs no index page, and takes one as evidence', async () => {
  let history: History | undefined
  await SimBucket.run(async bucket => {
    const running = await bucket.start()
    await produce(running, ...values(520))
    history = { bucket, records: await readAll(running), next: nextOffset(running) }
  })
  const without = (pattern: RegExp): Promise<string | undefined> =>
    startOnCopy(history as History, copy =>
      copy.storeOf().remove(keysOf(copy).filter(key => pattern.test(key))),
    )
  expect(await without(/\/i\/0+\./)).toBeUndefined()
  expect(await without(/\/i\/0+1\./)).toBeUndefined()
  expect(await without(/\/b\/0+300$/)).toContain('300 is missing')
  expect(await without(/\/i\/0+\.|\/b\/0+[1-9]\d\d$/)).toContain(
    '100 is missing, although the index page',
  )
})

it('accepts what a crashed writer and a crashed sealer leave', () =>
  SimBucket.run(async bucket => {
    const first = await bucket.start()
    await produce(first, ...values(10))
    first.process.kill()
    const store = bucket.storeOf()
    await store.remove([keysOf(bucket).filter(isBlockKey).at(-store.concurrency) as string])
    const seal = encodeSealBlock('ab'.repeat(8))
    await store.put(blockKey(lastSegment(first.log.chain).id, 200), [seal])
    expect(await readAll(await bucket.start({ acceptLoss: '' }))).toHaveLength(
      10 - store.concurrency,
    )
  }))

it('log verify and health report even the last block, which the broker has cached', () =>
  SimBucket.run(async bucket => {
    const running = await bucket.start()
    await produce(running, 'a', 'b')
    await readAll(running)
    const key = keysOf(bucket).findLast(isBlockKey) as string
    await bucket.storeOf().remove([key])
    const damaged = [{ kind: 'missing', detail: expect.stringContaining(key) }]
    expect(await running.broker.verifyLog()).toMatchObject({ ok: false, damaged })
    expect(running.broker.health().status).toBe('degraded')
  }))

it('accepts a striped loglet of which a crashed switch has created only one stripe', () =>
  SimBucket.run(async bucket => {
    const first = await bucket.start()
    await produce(first, 'a')
    bucket.onRequest = ({ kind, key }) => {
      if (kind === 'create' && /^000001-\w+\.0\//.test(key)) first.process.kill()
      if (kind === 'create' && /^000001-\w+\.1\//.test(key)) throw accessDenied()
    }
    void first.broker.switchLog(`striped:2:${bucketSpec}`)
    const created = (): string[] => keysOf(bucket).filter(key => key.startsWith('000001-'))
    await bucket.until(() => created().length > 0)
    await bucket.driver.sleep(100)
    expect(created()).toHaveLength(1)
    bucket.onRequest = () => {}
    expect(await readAll(await bucket.start({ acceptLoss: '' }))).toEqual(['0:a'])
  }))

it('a replay does not skip an object that disappears after the check', () =>
  SimBucket.run(async bucket => {
    const first = await bucket.start()
    await produce(first, 'a', 'b')
    const key = keysOf(bucket).findLast(isBlockKey) as string
    await first.broker.sealLog()
    first.process.kill()
    await bucket.storeOf().remove([key])
    expect((await rejectionOf(bucket.start())).message).toContain(key)
  }))

it('a broker that had applied discarded entries stops acking, and gets the new state', () =>
  SimBucket.run(async bucket => {
    const fatal: Error[] = []
    const store = new MemoryStore()
    const settings = { shared: true, stateCommitIntervalMs: 10 }
    const old = await bucket.start({
      nodeId: 'old',
      store,
      settings,
      onFatal: error => fatal.push(error),
    })
    await produce(old, ...values(20))
    await bucket
      .storeOf()
      .remove([`${blockPrefix(lastSegment(old.log.chain).id)}${'5'.padStart(16, '0')}`])
    const { details, hint } = await rejectionOf(bucket.start({ acceptLoss: '' }))
    expect(hint).toContain('all later blocks')
    const accepted = await bucket.start({ acceptLoss: String(details.loss), settings })
    await expect(produce(old, 'late')).rejects.toBeInstanceOf(LogloomError)
    expect(fatal).toMatchObject([{ code: 'STATE_BEHIND' }])
    old.process.kill()
    await produce(accepted, 'new')
    await bucket.until(() => accepted.log.checkpoints.kept.length > 0)
    const restarted = await bucket.start({ nodeId: 'old', store, settings })
    expect(await readAll(restarted)).toEqual(await readAll(accepted))
  }))

it('all brokers learn the trim point', () =>
  SimBucket.run(async bucket => {
    const settings = { shared: true }
    const [one, other] = [
      await bucket.start({ settings }),
      await bucket.start({ nodeId: 'n2', settings }),
    ]
    await produce(one, ...values(10))
    await other.broker.sync()
    expect(await one.broker.trimLog(6, true)).toBe(6)
    await other.broker.sync()
    expect(other.broker.describeLog().trim).toBe(6)
    // As if the broker had crashed before it told the others.
    await one.log.prefixTrim(lsn(8))
    await bucket.until(() => other.log.trimPoint === 8)
  }))

/** Leaves a sealed segment that a start does not replay. @returns its keys */
async function writeCheckpointedSegment(
  bucket: SimBucket,
  spec: string,
  movedTo?: string,
): Promise<string[]> {
  const running = await bucket.start({ spec, location: locationOf(spec) })
  const { broker, log } = running
  for (let segment = 0; segment < 2; segment++) {
    await produce(running, ...values(6))
    await broker.sealLog()
  }
  if (movedTo !== undefined) await broker.moveSegment(1, movedTo)
  await produce(running, ...values(6))
  await broker.trimLog(4, true)
  running.process.kill()
  return keysOf(bucket, movedTo).filter(key => key.startsWith(`${log.chain.segments[1]?.id}`))
}

it('checks tiered storage that was down at the start once it is back', () =>
  SimBucket.run(async bucket => {
    const keys = await writeCheckpointedSegment(bucket, bucketSpec, tierSpec)
    const block = keys.find(isBlockKey) as string
    await bucket.storeOf(tierSpec).remove([block])
    bucket.onRequest = ({ key }) => {
      if (key.split('/')[0] === block.split('/')[0]) throw accessDenied()
    }
    const { broker, warnings } = await bucket.start({ acceptLoss: '' })
    await bucket.until(() => broker.health().problems.join().includes('store-check'))
    bucket.onRequest = () => {}
    await bucket.until(() => !broker.health().problems.join().includes('store-check'))
    expect(broker.health()).toMatchObject({
      status: 'degraded',
      problems: [expect.stringContaining(block)],
    })
    expect(warnings).toContain('part of the log cannot be read')
  }))

it('rejects a moved segment without one stripe, and is degraded without all of them', () =>
  SimBucket.run(async bucket => {
    const keys = await writeCheckpointedSegment(bucket, `striped:2:${bucketSpec}`)
    const chain = await bucket.chain()
    const moved = { ...chain, kafkaClusterId: 'standalone', version: chain.version + 1 }
    await bucket.metaStore.write(encodeChain(moved), bucket.versions.length)
    await bucket.storeOf().remove(keys.filter(key => key.split('/')[0] === keys[0]?.split('/')[0]))
    await rejectionOf(bucket.start({ acceptLoss: '' }))
    await bucket.storeOf().remove(keys)
    const { broker } = await bucket.start({ acceptLoss: '' })
    await bucket.until(() => broker.health().status === 'degraded')
    expect(broker.health().problems.join()).toContain(`${chain.segments[1]?.id}) has no objects`)
  }))
