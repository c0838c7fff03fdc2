// Invalid cluster settings are rejected before anything is opened, with a remedy.

import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { clusterConfigOf } from '../../../broker/cluster/cluster-settings.ts'
import { PeerListener } from '../../../broker/cluster/rpc/peer-listener.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { freePort } from '../../harness/free-port.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

const secret = 'a secret that the tests share'
const cluster = { node: 'n1', peers: ['n1=ws://127.0.0.1:5740'], clusterSecret: secret }
const directory = suiteDirectory()

function configError(flags: Readonly<Record<string, unknown>>): LogloomError {
  try {
    clusterConfigOf(resolveSettings({ flags }))
  } catch (error) {
    expect(error).toMatchObject({ code: 'INVALID_CONFIG' })
    return error as LogloomError
  }
  throw new Error(`${JSON.stringify(flags)} was not refused`)
}

describe('cluster settings', () => {
  it('are accepted when they are complete', () => {
    const advertisedUrl = 'wss://logs.example:443'
    expect(
      clusterConfigOf(resolveSettings({ flags: { ...cluster, advertisedUrl } })),
    ).toMatchObject({ self: 'n1', clusterSecret: secret, warnings: [] })
    expect(clusterConfigOf(resolveSettings())).toBeUndefined()
  })

  it.each([
    ['metastore', { metastore: 'file' }, /omit it/],
    ['advertisedUrl', { advertisedUrl: 'foo' }, /ws:\/\/HOST:PORT/],
    ['advertisedUrl', { advertisedUrl: 'http://a:1' }, /ws:\/\/HOST:PORT/],
    ['kafkaAdvertisedAddress', { kafkaAdvertisedAddress: 'localhost:9092' }, /add --kafka-port/],
    ...[
      'localhost',
      'PLAINTEXT://a:1',
      '0.0.0.0:9092',
      '[::]:9092',
      'a:0',
      'a:65536',
      'a:1,b:2',
    ].map((kafkaAdvertisedAddress): [string, Record<string, unknown>, RegExp] => [
      'kafkaAdvertisedAddress',
      { kafkaPort: 9092, kafkaAdvertisedAddress },
      /HOST:PORT/,
    ]),
    ['clusterSecret', { clusterSecret: secret, clusterSecretFile: '/tmp/x' }, /remove one/],
    ['rack', { rack: 'eu west' }, /1 to 63 characters/],
    ['rack', { rack: 'a'.repeat(64) }, /1 to 63 characters/],
    ['label', { label: 'ssd,disk=ssd' }, /1 to 63 characters/],
    ['label', { label: Array.from({ length: 17 }, (_, i) => `l${i}`) }, /remove the labels/],
  ])('with an invalid %s are rejected: %j', (key, flags, hint) => {
    const { details, hint: said } = configError({ ...cluster, ...flags })
    expect(details).toMatchObject({ key })
    expect(said).toMatch(hint)
  })

  it.each([
    ['peers', ['n1=ws://a:1']],
    ['join', true],
    ['peerHost', '10.0.0.1'],
    ['clusterId', 'other'],
    ['clusterSecret', secret],
    ['clusterSecretFile', '/nowhere'],
    ['roles', ['broker']],
    ['rack', 'a'],
    ['label', ['ssd']],
    ['metastore', 'paxos'],
  ])('are rejected without a node: %s', (key, value) => {
    const { details, hint } = configError({ [key]: value })
    expect(details).toMatchObject({ key })
    expect(hint).toContain('--node')
  })
})

describe('a secret file', () => {
  const file = (name: string, content?: string, mode = 0o600): string => {
    const path = join(directory, name)
    if (content !== undefined) writeFileSync(path, content)
    if (content !== undefined) chmodSync(path, mode)
    return path
  }
  const withFile = (path: string): Record<string, unknown> => ({
    ...cluster,
    clusterSecret: '',
    clusterSecretFile: path,
  })

  it.each([
    ['missing', undefined, /there is no file/],
    ['empty', '\n', /is empty/],
    ['short', 'short\n', /5 bytes.*at least 16 \(secretBytesMin\)/],
  ])('that is %s is rejected with its name, the limit and the remedy', (name, content, message) => {
    const path = file(name, content)
    const error = configError(withFile(path))
    expect(error.message).toContain(path)
    expect(error.message).toMatch(message)
    expect(error.hint).toContain(`> ${path}`)
  })

  it('that others can read is accepted with a warning', () => {
    const path = file('open', secret, 0o644)
    const found = clusterConfigOf(resolveSettings({ flags: withFile(path) }))
    expect(found?.warnings).toEqual([expect.stringMatching(/open .*mode 644.*chmod 600/)])
    const closed = file('closed', secret)
    expect(clusterConfigOf(resolveSettings({ flags: withFile(closed) }))?.warnings).toEqual([])
  })

  it('is equivalent to the inline secret, and has the same minimum length', () => {
    expect(configError({ ...cluster, clusterSecret: 'short' }).message).toContain('secretBytesMin')
  })
})

it('a peer port that is in use is reported as such, with its own remedy', async () => {
  const open = (): PeerListener =>
    new PeerListener({
      me: {
        clusterId: 'c',
        secret,
        node: 'n1',
        incarnation: 'i',
        protocols: { min: 1, max: 1 },
        version: '0',
        birth: () => undefined,
      },
      certificate: undefined,
      peerTimeoutMs: 1000,
      now: () => 0,
      admit: () => undefined,
      onConnection: () => {},
      onRejection: () => {},
    })
  const port = await freePort()
  const [first, second] = [open(), open()]
  await first.listen('127.0.0.1', port)
  await expect(second.listen('127.0.0.1', port)).rejects.toMatchObject({
    code: 'PORT_IN_USE',
    hint: expect.stringMatching(/--peers/),
  })
  await first.close()
  await expect(second.listen('192.0.2.1', port)).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    hint: expect.stringMatching(/--peer-host/),
  })
}, 20_000)
