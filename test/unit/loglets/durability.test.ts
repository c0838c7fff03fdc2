import { expect, it } from 'vitest'
import { durabilityLosses, type PlacedSpec } from '../../../loglets/durability.ts'
import { encodePlacement } from '../../../loglets/native/placement.ts'

/** A native loglet with this many replicas in each leaf. */
function native(spec: string, ...replicas: readonly number[]): PlacedSpec {
  const sequencer = { node: 'n0', incarnation: 'aa' }
  const serversOf = (length: number) =>
    Array.from({ length }, (_, i) => ({ node: `n${i}`, store: 'bb' }))
  return {
    spec,
    placement: replicas.map(n => encodePlacement({ sequencer, servers: serversOf(n) })),
  }
}

const placed = (spec: string | PlacedSpec): PlacedSpec =>
  typeof spec === 'string' ? { spec } : spec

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
  ['file', 'kafka://host/log', ['before Kafka syncs them']],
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
