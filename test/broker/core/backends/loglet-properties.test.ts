// What the built-in providers declare, and that a custom provider gets the same treatment for the same properties.

import { describe, expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { durabilityProblem } from '../../../../broker/applications/verifiable/durability.ts'
import type { Broker } from '../../../../broker/broker.ts'
import { openBackends } from '../../../../broker/core/backends/open-backends.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import { startBroker } from '../../../../broker/index.ts'
import { durabilityLosses, type SpecProperties } from '../../../../loglets/durability.ts'
import { FileLogletProvider } from '../../../../loglets/file/file-provider.ts'
import type { LogletProperties } from '../../../../loglets/index.ts'
import { MemoryLogletProvider } from '../../../../loglets/memory/memory-provider.ts'
import { NativeLogletProvider } from '../../../../loglets/native/native-provider.ts'
import { encodePlacement } from '../../../../loglets/native/placement.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { SharedBackend } from '../../cluster/shared-backend.ts'

/** Properties need no disk or network. */
const noPorts = {} as never
const registry = new LogletRegistry([
  new MemoryLogletProvider(),
  new FileLogletProvider(noPorts),
  new NativeLogletProvider(noPorts),
  ...openBackends({ settings: resolveSettings(), logger: silentLogger }).createLogletProviders(
    undefined,
  ),
])

interface PlacedSpec {
  readonly spec: string
  readonly placement: readonly string[]
}

/** A native loglet with this many replicas in each leaf. */
function native(spec: string, ...replicas: readonly number[]): PlacedSpec {
  const sequencer = { node: 'n0', incarnation: 'aa' }
  const serversOf = (length: number) =>
    Array.from({ length }, (_, i) => ({ node: `n${i}`, store: 'bb' }))
  return {
    spec,
    placement: replicas.map(n =>
      encodePlacement({ sequencer, servers: serversOf(n), stripeUnit: 1 }),
    ),
  }
}

const placed = (spec: string | PlacedSpec): SpecProperties =>
  typeof spec === 'string'
    ? registry.properties(spec)
    : registry.properties(spec.spec, spec.placement)

it.each<[string | PlacedSpec, string | PlacedSpec, string[]]>([
  ['file', 'striped:4:file', []],
  ['file', 'striped:2:memory', ['memory only']],
  ['memory', 'file,sync=1000ms', []],
  ['memory', 'striped:2:memory', []],
  ['file', 'striped:2:file,sync=50ms', ['up to 50 ms before they are synced']],
  ['file,sync=50ms', 'file,sync=1000ms', ['from 50 ms to 1000 ms']],
  ['file,sync=1000ms', 'file,sync=50ms', []],
  ['file', 'etcd://host/log', []],
  ['etcd://host/log', 'file', ['1 replica instead of the replication of etcd']],
  ['etcd://host/log', native('native', 3), []],
  ['file', 'kafka://host/log', ['before kafka syncs them']],
  ['file,sync=50ms', 'kafka://host/log', []],
  ['kafka://host/log', 'striped:2:kafka://host/log?replicas=1', ['1 replica instead of 3']],
  [native('native', 3), native('striped:2:native', 3, 3), []],
  [native('native', 5), native('striped:auto:native', 3, 3), ['3 replicas instead of 5']],
  [
    native('native', 3),
    native('striped:2,servers=disjoint:native,sync=10ms', 2, 1),
    ['before they are synced', '1 replica instead of 3'],
  ],
])('lists how durability drops from %j to %j', (from, to, losses) => {
  const expected = losses.map(loss => expect.stringContaining(loss))
  expect(durabilityLosses(placed(from), placed(to))).toEqual(expected)
})

it.each<[string, Partial<SpecProperties>]>([
  ['striped:2:file', { durability: 'acked records are on disk', stripes: 2 }],
  ['striped:2:file,sync=500ms', { durability: expect.stringContaining('the last 500 ms') }],
  ['memory', { durability: expect.stringContaining('lost when the broker stops') }],
  ['kafka://k/log', { stripes: 'auto' }],
  ['kafka://k/log?partitions=4', { stripes: 4, location: 'kafka://k/log' }],
  ['striped:2:kafka://k/log', { stripes: 2 }],
  ['striped:2:kafka://k/log?partitions=4', { stripes: 8 }],
  ['etcd://e/log/?tls=true', { lowCapacity: true, location: 'etcd://e/log' }],
  ['zookeeper://z/log?tls=true', { lowCapacity: true, location: 'zookeeper://z/log' }],
  ['s3://logs/a?', { metered: true }],
  ['s3://logs/a?sse=AES256', { location: placed('s3://logs/a').location }],
  ['striped:2:s3://logs?sse=aws:kms&kms-key=b', { metered: true }],
])('derives the properties of %s', (spec, expected) => {
  expect(registry.properties(spec)).toMatchObject(expected)
})

describe('a custom provider', () => {
  const spec = 'striped:2:shared://a/log'
  async function start(declared?: LogletProperties): Promise<Broker> {
    const loglets = new SharedBackend().engines.loglets.map(provider => ({
      ...provider,
      ...(declared && { properties: () => declared }),
    }))
    const running = await startBroker({
      loglet: 'memory',
      port: 0,
      engines: { loglets, registers: [] },
    })
    onTestFinished(() => running.close())
    await running.broker.switchLog(spec)
    return running.broker
  }

  it('counts as synced, and stores checkpoints, if it declares nothing', async () => {
    const broker = await start()
    expect((await broker.checkSwitch(spec)).promise).toContain('as durable as shared guarantees')
    expect(durabilityProblem(broker)).not.toContain(spec)
    expect(broker.checkpointStats).toBeDefined()
  })

  it('has the properties of a built-in one that it replaces', () => {
    const loglets = new SharedBackend().engines.loglets.map(each => ({ ...each, kind: 'etcd' }))
    const backends = openBackends({
      settings: resolveSettings(),
      logger: silentLogger,
      custom: { loglets, registers: [] },
    })
    const replaced = new LogletRegistry(backends.createLogletProviders(undefined))
    expect(replaced.properties('etcd://a/log').lowCapacity).toBe(true)
    expect(() => replaced.validate('etcd://A')).toThrow('shared://')
  })

  it('gets no checkpoints with lowCapacity', async () => {
    expect((await start({ lowCapacity: true })).checkpointStats).toBeUndefined()
  })

  it('is noted in health, and holds no verifiable topics, with unsyncedMs', async () => {
    const broker = await start({ unsyncedMs: 70 })
    expect(JSON.stringify(broker.health())).toContain('the last 70 ms')
    expect(durabilityProblem(broker)).toContain(spec)
  })

  it('is rejected below its feature level', async () => {
    await expect(start({ featureLevel: featureLevel + 1 })).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
    })
  })
})
