// A node downloads another node's checkpoint, also while that node removes files, and never keeps a partial one.

import { expect, it, onTestFinished } from 'vitest'
import { CheckpointExchange } from '../../../broker/cluster/checkpoint-exchange.ts'
import { checkpointsIn } from '../../../broker/core/state/checkpoints/files.ts'
import type { Handler, Message, Net } from '../../../loglets/ports/net.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import {
  CheckpointNode,
  dir,
  expectNoGarbage,
  nodeWith,
} from '../core/state/checkpoints/checkpoint-node.ts'

interface Target {
  readonly disk: SimDisk
  readonly net: Net
  readonly exchange: CheckpointExchange
  readonly warnings: readonly object[]
}

/** An empty node that is connected to `source`. `onCall` runs before each request. */
function targetOf(
  source: CheckpointNode,
  onCall: (verb: string, request: Message) => Promise<unknown> = async () => {},
): Target {
  const handlers = new Map<string, Handler>()
  const netOf = (self: string): Net => ({
    self,
    openStream: () => undefined,
    handleStream: () => () => {},
    call: async (to, verb, request) => {
      await onCall(verb, request)
      return (handlers.get(`${to} ${verb}`) as Handler)(self, request)
    },
    handle: (verb, handler) => {
      handlers.set(`${self} ${verb}`, handler)
      return () => handlers.delete(`${self} ${verb}`)
    },
  })
  const common = { dir, others: () => ['n1'], replicasNeeded: () => 2 }
  const server = new CheckpointExchange({ ...common, net: netOf('n1'), disk: source.disk })
  onTestFinished(() => server.close())
  const own = { net: netOf('n2'), disk: new SimDisk() }
  const warnings: object[] = []
  const logger = { warn: (fields: object): void => void warnings.push(fields) }
  return { ...own, warnings, exchange: new CheckpointExchange({ ...common, ...own, logger }) }
}

it('does not count the checkpoint of a node that has not joined toward a trim', async () => {
  const { disk, net } = targetOf(new CheckpointNode())
  const exchange = new CheckpointExchange({
    disk,
    dir,
    net: { ...net, call: async () => ({ applied: 7 }) },
    others: () => ['n4'],
    replicasNeeded: () => 2,
    isJoining: node => node === 'n4',
  })
  await expect(exchange.spread(7)).rejects.toMatchObject({ details: { limit: 2, actual: 1 } })
})

it('fetches a format 1 checkpoint', async () => {
  const source = new CheckpointNode()
  await source.advance(20, 0)
  await source.writeFormat1()
  const verbs = new Set<string>()
  const { disk, exchange } = targetOf(source, async verb => verbs.add(verb))
  expect(await exchange.fetch(1)).toBe(1)
  expect(await source.expectRestorable(disk)).toBe(1)
  expect([...verbs]).toEqual(['state.list', 'state.read'])
})

it('continues with a newer checkpoint if a file is removed, and fetches no file twice', async () => {
  const source = await nodeWith(40)
  const fetched: unknown[] = []
  const { disk, exchange } = targetOf(source, async (verb, { name }) => {
    if (verb !== 'state.data' || fetched.push(name) !== 2) return
    while (await source.disk.exists(`${dir}/${name as string}`)) {
      await source.advance(1)
      await source.checkpoint()
    }
  })
  expect(await exchange.fetch(1)).toBe(source.applied)
  expect(source.applied).toBeGreaterThan(2)
  expect(new Set(fetched).size).toBe(fetched.length)
  disk.crash(() => 'none')
  expect(await source.expectRestorable(disk)).toBe(source.applied)
  await expectNoGarbage(disk)
})

it('rejects a checkpoint with a corrupt file, and resumes once the source has repaired it', async () => {
  const source = await nodeWith(40)
  const files = await source.dataFiles()
  source.disk.corrupt(files.at(-2) as string, 30, byte => byte ^ 1)
  let requests = 0
  const { disk, exchange } = targetOf(source, async verb => verb === 'state.data' && requests++)
  expect(await exchange.fetch(1)).toBeUndefined()
  expect(await checkpointsIn(disk, dir)).toEqual([])
  await source.checkpointer.scrub(1)
  expect(await exchange.fetch(1)).toBe(1)
  expect(await source.expectRestorable(disk)).toBe(1)
  expect(requests).toBe(files.length + 1)
})

it('logs why a download failed', async () => {
  const { disk, exchange, warnings } = targetOf(await nodeWith(40))
  disk.faults.spaceLeft = 5000
  expect(await exchange.fetch(1)).toBeUndefined()
  expect(warnings).toEqual([{ node: 'n1', error: expect.stringContaining('ENOSPC') }])
})

it('serves only data files by name', async () => {
  const { net } = targetOf(await nodeWith(1))
  const response = net.call('n1', 'state.data', { name: '../VERSION', at: 0 }, { timeoutMs: 1 })
  await expect(response).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
})
