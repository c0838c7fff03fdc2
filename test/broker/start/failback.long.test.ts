// What `fromStorage` keeps: its secrets, and its independence of the former bucket.
//
// Areas: broker/core/engine/mirror

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { verifiableState } from '../../../broker/applications/verifiable/state/verifiable-machine.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import {
  clusterSecret,
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { mirrored } from '../../support/broker/start/mirrored.ts'
import { until } from '../../support/until.ts'

const secure = { authentication: 'required' } as const
const unauthenticated = { code: 'AUTHENTICATION_FAILED' }

async function mint(broker: RunningBroker, admin: string): Promise<string> {
  const grants = [
    { resource: 'topic', pattern: 'literal', name: 't', operations: ['read'] },
  ] as const
  return (await withClient(broker, client => client.admin().mintToken({ grants }), admin)).token
}

it('may stay in the settings while the bucket does not respond', async () => {
  const { start, spec, s3 } = await storageBrokers()
  const inBucket = await start()
  await send(inBucket, 'a').then(() => inBucket.close())
  const options = { storage: '', fromStorage: spec() }
  const first = await start(options)
  await first.broker.moveSegment(0, 'file')
  await first.close()
  s3.before = ({ key }) => (key === 'log/metastore' ? 'silence' : undefined)
  expect(await readAll(await start({ ...options, data: first.data }))).toEqual(['a'])
})

it.each([
  ['one broker', {}],
  ['a cluster', { clusterSecret, clusterId: 'standby' }],
])(
  'keeps all secrets after a promotion to %s, also at a restart without flags',
  async (_, cluster) => {
    const { primary, root, spec, start, startLocal } = await mirrored('both', secure)
    const files = {
      adminTokenFile: join(primary.data, 'admin.token'),
      tokenKeyFile: join(primary.data, 'token.key'),
      proofKeyFile: join(primary.data, 'proof.key'),
    }
    const admin = readFileSync(files.adminTokenFile, 'utf8').trim()
    const config = { 'logloom.verifiable': 'true' }
    await withClient(primary, client => client.admin().createTopic('t', { config }), admin)
    const tokens = [admin, await mint(primary, admin)]
    await primary.close()
    const promoted = await start({ ...secure, ...files, ...cluster, promote: true })
    tokens.push(await mint(promoted, admin))
    await promoted.close()

    const data = join(root, 'local')
    const failback = { ...secure, fromStorage: spec(), data }
    for (const [key, mistake] of [
      ['adminTokenFile', {}],
      ['adminTokenFile', { adminTokenFile: join(root, 'mistyped') }],
      ['proofKeyFile', { ...files, proofKeyFile: join(root, 'mistyped') }],
      ['proofKeyFile', { ...files, proofKeyFile: files.tokenKeyFile }],
    ] as const) {
      await expect(startLocal({ ...failback, ...mistake })).rejects.toMatchObject({
        details: { key },
      })
    }
    expect(existsSync(data)).toBe(false)
    for (const options of [
      { ...failback, ...files, ...cluster },
      { ...secure, data },
    ]) {
      const local = await startLocal(options)
      tokens.push(await mint(local, admin))
      for (const token of tokens) expect(await readAll(local, token)).toEqual([])
      await local.close()
    }
    expect(readFileSync(join(data, 'proof.key'))).toEqual(readFileSync(files.proofKeyFile))

    const unrelated = await startLocal({ ...secure, adminTokenFile: files.adminTokenFile })
    for (const token of tokens.slice(1, 3)) {
      await expect(readAll(unrelated, token)).rejects.toMatchObject(unauthenticated)
    }
  },
)

it('replaces stray secrets, adds forgotten ones, and drops the former keys after a day', async () => {
  const { warnings, primary, root, spec, start, startLocal } = await mirrored('both', secure)
  const adminTokenFile = join(primary.data, 'admin.token')
  const forgotten = {
    tokenKeyFile: join(primary.data, 'token.key'),
    proofKeyFile: join(primary.data, 'proof.key'),
    clusterId: 'standby',
  }
  const admin = readFileSync(adminTokenFile, 'utf8').trim()
  const config = { 'logloom.verifiable': 'true' }
  await withClient(primary, client => client.admin().createTopic('t', { config }), admin)
  // A broker generates a missing key as long as the log has signed nothing.
  await until(() => primary.broker.machineOf(verifiableState).hasSigners)
  const former = [await mint(primary, admin)]
  await primary.close()
  const promoted = await start({
    ...secure,
    ...forgotten,
    adminTokenFile,
    clusterSecret,
    promote: true,
  })
  former.push(await mint(promoted, admin))
  await promoted.close()

  const plain = { ...secure, data: join(root, 'local') }
  await expect(startLocal({ ...plain, loglet: spec() })).rejects.toMatchObject({
    code: 'DATA_DIR_FOREIGN',
  })
  await expect(startLocal({ ...plain, fromStorage: spec() })).rejects.toThrow('may have generated')
  const failback = { ...plain, fromStorage: spec(), adminTokenFile, clusterSecret }
  const first = await startLocal(failback)
  const own = await mint(first, admin)
  await first.close()
  await (await startLocal({ ...failback, ...forgotten })).close()
  expect(warnings.join()).toContain('remove it together with --cluster-id, --cluster-secret')
  const restarted = await startLocal(plain)
  for (const token of [admin, own, ...former]) expect(await readAll(restarted, token)).toEqual([])
  expect(readFileSync(join(plain.data, 'proof.key'))).toEqual(readFileSync(forgotten.proofKeyFile))
  await restarted.close()

  const [record, yesterday] = [join(plain.data, 'former-bucket'), new Date(Date.now() - 86_400_000)]
  writeFileSync(
    record,
    readFileSync(record, 'utf8').replace(/\n.+/, `\n${yesterday.toISOString()}`),
  )
  const later = await startLocal({ ...failback, clusterId: 'standby' })
  for (const token of former)
    await expect(readAll(later, token)).rejects.toMatchObject(unauthenticated)
  expect(await readAll(later, own)).toEqual([])
  expect(readdirSync(plain.data).join()).not.toContain('former-token')
})
