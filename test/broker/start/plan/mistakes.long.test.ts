// Mistaken starts that the table lacks, because they need a trimmed log, secrets, an outage or a second attempt.

import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { RunningBroker, StartBrokerOptions } from '../../../../broker/index.ts'
import { dryRun } from '../../../../broker/start/dry-run.ts'
import { freePort } from '../../../harness/free-port.ts'
import {
  clusterSecret,
  copyPrefix,
  readAll,
  send,
  storageBrokers,
} from '../../../support/broker/cluster/storage-brokers.ts'
import { mirrored, trimAll, untilMirrored } from '../../../support/broker/start/mirrored.ts'
import { errorResponse, startFakeS3 } from '../../../support/loglets/s3/fake-s3.ts'
import { until } from '../../../support/until.ts'
import { silent, tryStart } from './check-row.ts'

const foreign = { code: 'DATA_DIR_FOREIGN' }

/** Returns the broker's data directory. */
async function stop(running: RunningBroker): Promise<string> {
  await running.close()
  return running.data
}

async function trimFirstSegment(running: RunningBroker): Promise<void> {
  await running.broker.switchLog('file')
  await trimAll(running)
  await until(() => running.broker.describeLog().segments[0]?.index !== 0)
}

it('fromStorage does not serve a trimmed log in place of another', async () => {
  const { primary, startLocal, spec } = await mirrored('both', {}, trimFirstSegment)
  const data = await stop(await startLocal())
  await primary.close()
  // Earlier releases did not write this file.
  rmSync(join(data, 'created-here'))
  const unrelated = await startLocal({ data })
  await trimFirstSegment(unrelated).then(() => unrelated.close())
  for (const each of [data, primary.data]) {
    await expect(startLocal({ data: each, fromStorage: spec('mistyped') })).rejects.toMatchObject(
      foreign,
    )
    rmSync(join(each, 'created-here'))
    await expect(
      startLocal({ data: each, fromStorage: spec(), promote: true }),
    ).rejects.toMatchObject(foreign)
  }
  await expect(startLocal({ data, fromStorage: spec() })).rejects.toMatchObject(foreign)
})

it('the flags of a failback may stay after an earlier release has trimmed the log', async () => {
  const { primary, startLocal, spec, s3 } = await mirrored('both')
  await primary.close()
  const flags = { fromStorage: spec(), promote: true }
  const local = await startLocal(flags)
  await trimFirstSegment(local)
  await until(() => local.broker.describeLog().segments.every(each => each.spec === 'file'))
  await send(local, 'a').then(() => local.close())
  rmSync(join(local.data, 'former-bucket'))
  s3.objects.clear()
  expect(await readAll(await startLocal({ ...flags, data: local.data }))).toEqual(['a'])
})

it('the copy of a fenced primary is detached without its mirror', async () => {
  const brokers = await storageBrokers()
  const { root, spec, start } = brokers
  const primary = await start()
  await send(primary, 'a')
  await primary.broker.changeMirror({ action: 'start', spec: spec('mirror'), acks: 'both' })
  await untilMirrored(primary).then(() => primary.close())
  await start({ storage: spec('mirror'), promote: true })
  await expect(start()).rejects.toMatchObject({ code: 'NODE_FENCED' })
  copyPrefix(brokers, 'copy')
  const options = { data: join(root, 'new'), port: 0, storage: spec('copy'), removeMirror: 'any' }
  expect(await dryRun(options, 'broker', silent)).toMatchObject({
    plan: 'detachCopy',
    flags: [{ effect: 'none' }],
  })
  expect((await tryStart(options)).records).toEqual(['a'])
})

it('an invalid spec is rejected before any write, as a dry run predicts', async () => {
  const { primary, root, spec, s3 } = await mirrored('both')
  await primary.close()
  const [data, before] = [join(root, 'new'), new Map(s3.objects)]
  for (const [code, flags] of [
    ['INVALID_SPEC', { fromStorage: spec(), loglet: 'flie' }],
    ['INVALID_SPEC', { fromStorage: spec(), loglet: 'file,unknown=1' }],
    ['INVALID_SPEC', { fromStorage: spec(), loglet: 'native' }],
    ['INVALID_CONFIG', { fromStorage: spec(), tierTo: 'memory' }],
    ['INVALID_CONFIG', { storage: spec(), tierTo: 'flie' }],
    ['INVALID_SPEC', { storage: spec(), tierTo: 'native' }],
  ] as const) {
    const options = { ...flags, data, port: 0, promote: true }
    await expect(dryRun(options, 'broker', silent)).rejects.toMatchObject({ code })
    expect((await tryStart(options)).error).toMatchObject({ code })
  }
  expect([existsSync(data), s3.objects]).toEqual([false, before])
})

it('a cache is rejected for a failback or a drill without a request to the bucket', async () => {
  const { start, spec, s3 } = await storageBrokers()
  const data = await stop(await start())
  s3.requests.length = 0
  for (const flags of [{ storage: '', fromStorage: spec() }, { readOnly: true }]) {
    await expect(start({ ...flags, data })).rejects.toMatchObject(foreign)
  }
  expect(s3.requests).toEqual([])
})

async function singleNode(metastore = 'paxos'): Promise<StartBrokerOptions> {
  const peers = [`n1=ws://127.0.0.1:${await freePort()}`]
  return { storage: '', node: 'n1', peers, clusterSecret, metastore }
}

it('a move gives up on an endpoint that has never responded', async () => {
  const { start, spec } = await storageBrokers()
  const node = await singleNode(spec('metastore'))
  const data = await stop(await start(node))
  const stopped = await startFakeS3()
  await stopped.close()
  const storage = `s3://logs/log?endpoint=${stopped.endpoint}`
  await expect(start({ ...node, data, storage })).rejects.toMatchObject({ code: 'LOG_UNAVAILABLE' })
})

it('a broker does not register with fixed peers that took the prefix after its plan', async () => {
  const { start, spec, s3 } = await storageBrokers()
  await (await start(await singleNode(spec()))).close()
  const objects = new Map(s3.objects)
  s3.objects.clear()
  const info = (fields: object): void => {
    if ('plan' in fields) for (const [key, value] of objects) s3.objects.set(key, value)
  }
  await expect(start({ logger: { ...silent, info } })).rejects.toThrow('fixed peers')
  expect(s3.objects).toEqual(objects)
})

it('a move warns once of each id that matches nothing', async () => {
  const { start, spec } = await storageBrokers()
  const node = await singleNode()
  const data = await stop(await start({ ...node, loglet: spec() }))
  const flags = { acceptLoss: 'loss-00000000', removeMirror: 'mistyped' }
  const { error, lines } = await tryStart({ ...node, ...flags, data, port: 0, storage: spec() })
  const unused = lines.filter(line => line['effect'] === 'none').map(line => line['setting'])
  expect(error ?? unused).toEqual(Object.keys(flags))
})

it('an unused assumeLoss causes one warning', async () => {
  const { start } = await storageBrokers()
  for (const options of [{ storage: '' }, await singleNode()]) {
    const warnings: string[] = []
    const warn = (_: object, message: string): void => void warnings.push(message)
    await start({ ...options, assumeLoss: true, logger: { ...silent, warn } })
    expect(warnings.filter(message => message.includes('has no effect'))).toHaveLength(1)
  }
})

it('join has no effect on a log server that has reached its cluster', async () => {
  const node = await singleNode()
  const data = await stop(await (await storageBrokers()).start(node))
  rmSync(join(data, 'state'), { recursive: true })
  const { flags } = await dryRun(
    { ...node, data, roles: ['logserver'], join: true },
    'logserver',
    silent,
  )
  expect(flags).toMatchObject([{ setting: 'join', effect: 'none' }])
})

it('a failback refuses connections while it waits for the bucket', async () => {
  const { start, spec, s3 } = await storageBrokers()
  await (await start()).close()
  const port = await freePort()
  s3.requests.length = 0
  s3.before = () => errorResponse(503, 'SlowDown')
  const starting = start({ storage: '', fromStorage: spec(), port })
  await until(() => s3.requests.length > 0)
  const probed = await once(connect(port, '127.0.0.1'), 'connect').catch((error: Error) => error)
  s3.before = () => undefined
  await starting
  expect(probed).toMatchObject({ code: 'ECONNREFUSED' })
})
