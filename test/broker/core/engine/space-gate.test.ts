// Which commands are admitted at which free space, on one node and in a cluster.

import { expect, it } from 'vitest'
import { clusterSpace } from '../../../../broker/cluster/cluster-space.ts'
import { SpaceGate } from '../../../../broker/core/engine/space/space-gate.ts'
import { spaceOf } from '../../../../broker/core/host/log-space.ts'
import type { Command, PartitionBatch } from '../../../../broker/core/state/commands.ts'
import type { Segment } from '../../../../loglets/chain.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import type { LogDirStatus } from '../../../../wire/responses/log.ts'
import { produce } from '../../../simulation/full-disk-clients.ts'

const mib = 1 << 20
const record = produce(0, 'x'.repeat(100_000))
const commit: Command = { type: 'resetOffsets', group: 'g', offsets: [[0, 0, 0]] }

const dirs = (freeBytes: number, totalBytes = 160 * mib): readonly LogDirStatus[] => [
  { id: 'data', path: '/data', state: 'online', writtenBytes: 0, freeBytes, totalBytes },
]

const gateOn = (logDirs: readonly LogDirStatus[], backlog = 0): SpaceGate =>
  new SpaceGate({
    clock: nodeClock,
    measure: () => spaceOf(logDirs),
    appliedBytes: () => 0,
    backlogBytes: () => backlog,
    brokers: () => 1,
  })

it.each([16 * mib, 200 * mib, 2 ** 34, 2 ** 46])(
  'accepts records on %d bytes that are 80%% full',
  total => {
    expect(gateOn(dirs(total / 5, total)).admit(record)).toBeUndefined()
    expect(gateOn(dirs(mib, total)).admit(record)?.code).toBe('STORAGE_FULL')
  },
)

it('counts the writes in flight', () => {
  expect(gateOn(dirs(20 * mib), 15 * mib).admit(record)?.code).toBe('STORAGE_FULL')
})

it('keeps the last of the headroom for deletions, however many commits arrive', () => {
  const gate = gateOn(dirs(mib))
  const errors = Array.from({ length: 10_000 }, () => gate.admit(commit)?.code)
  expect([errors[0], errors.at(-1)]).toEqual([undefined, 'STORAGE_FULL'])
  expect(gate.admit({ type: 'deleteTopic', topicId: 0 })).toBeUndefined()
})

it.each([
  { freeMib: 9, admitted: ['later', 'oldest'] },
  { freeMib: 6, admitted: ['oldest'] },
  { freeMib: 4.9, admitted: [] },
])('admits $admitted dead letters with $freeMib of 10 MiB of headroom', ({ freeMib, admitted }) => {
  const gate = gateOn(dirs(freeMib * mib))
  const publish = { type: 'publish', batches: [record as PartitionBatch], expect: [] } as const
  const kinds = ['later', 'oldest'] as const
  expect(kinds.filter(deadLetters => !gate.admit({ ...publish, deadLetters }))).toEqual(admitted)
  expect(gate.admit(publish)?.code).toBe('STORAGE_FULL')
  expect(gate.admit(commit)).toBeUndefined()
})

it('takes the space of the tightest quorum, less what was written since its report', () => {
  const members = [2, 30, 90, 100, 100].map((free, i) => ({
    node: `n${i}`,
    logDirs: dirs(free * mib),
  }))
  const own = { keepsHeadroom: false }
  const space = clusterSpace(() => members, own)
  const placement = ['n0@a;n2@s,n3@s,n4@s', 'n0@a;n0@s,n1@s,n2@s'] as Segment['placement']
  const open = { spec: 'striped:2:native', placement } as Segment
  expect(space(open, 0)).toMatchObject({ name: '/data on node n1', available: 20 * mib })
  expect(own.keepsHeadroom).toBe(true)
  expect(space(open, 25 * mib)?.available).toBe(-5 * mib)
  expect(own.keepsHeadroom).toBe(false)
})

it('lists the disks of all log servers, also of those that the open segment or its quorum does not need', () => {
  const members = [2, 30, 90, 100, 5].map((free, i) => ({
    node: `n${i}`,
    logDirs: dirs(free * mib),
    ...(i < 4 && { store: 's' }),
  }))
  const open = { spec: 'native', placement: ['n0@a;n0@s,n1@s,n2@s'] } as unknown as Segment
  const space = clusterSpace(() => members, { keepsHeadroom: false })(open, 0)
  expect(space?.disks?.map(({ free }) => free / mib)).toEqual([2, 30, 90, 100])
})
