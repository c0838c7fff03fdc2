// Bugs that the simulation found, as dedicated tests: a seed's run changes with the scenario, but these do not.

import { expect, it, onTestFinished, vi } from 'vitest'
import { Broker } from '../../broker/broker.ts'
import { MemoryStore } from '../../broker/core/state/store/memory-store.ts'
import { LogletRefusedError } from '../../loglets/contract.ts'
import { FileLogletProvider } from '../../loglets/file/file-provider.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { AppendError, VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { ports } from '../support/loglets/fixture.ts'
import { intervalScenario } from './broker-scenario.ts'
import { brokersIntervalScenario } from './brokers-scenario.ts'
import { runSeeds } from './run.ts'
import { SimDisk } from './sim-disk.ts'

const id = '000001-abcdef'
const params = { kind: 'file', options: { 'segment.bytes': '4096' } }
const provider = (disk: SimDisk): FileLogletProvider =>
  new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock })

// Found by the log scenario: killed during a roll, restarted, then a power failure.
it('keeps what was acked into a segment file whose name was not synced when its process died', async () => {
  const disk = new SimDisk()
  await disk.mkdir('loglets')
  const loglet = await provider(disk).create(id, params)
  let killed: SimDisk | undefined
  disk.onOperation = (name, path) => {
    // The new file has its header; its name is not durable yet.
    if (name === 'syncDir' && path === `loglets/${id}`) killed ??= disk.fork()
  }
  await loglet.append([new Uint8Array(4096).fill(1)])
  await loglet.append([Uint8Array.of(2)])
  await loglet.close()
  if (killed === undefined) throw new Error('no second segment file was made')

  const second = await provider(killed).open(id, params)
  const at = await second.append([Uint8Array.of(3)])
  await second.close()
  killed.crash(() => 'none')

  const third = await provider(killed).open(id, params)
  expect((await third.checkTail()).tail).toBe(at + 1)
  await third.close()
})

async function openLog(): Promise<VirtualLog> {
  const logDisk = new SimDisk()
  await logDisk.mkdir('loglets')
  const registry = new LogletRegistry([provider(logDisk)])
  return VirtualLog.open({
    ...ports,
    registry,
    metaStore: new MemoryMetaStore(),
    initialSpec: 'file',
  })
}

async function openBroker(log: VirtualLog, disk = new SimDisk()): Promise<Broker> {
  const broker = await Broker.open({
    ...ports,
    defer: setImmediate,
    disk,
    log,
    store: new MemoryStore(),
    checkpointsDir: 'checkpoints',
    nodeId: 'n1',
    onFatal: error => expect.unreachable(error.message),
  })
  onTestFinished(() => broker.close())
  return broker
}

// Found by the records scenario: the start failed with THROTTLED.
it('starts a broker although the sequencer has a backlog', async () => {
  const log = await openLog()
  const refusal = new AppendError(0, new LogletRefusedError('backlog', 'too many appends wait'))
  const append = vi.spyOn(log, 'append').mockRejectedValueOnce(refusal)
  expect((await openBroker(log)).applied).toBe(1)
  expect(append).toHaveBeenCalledTimes(2)
})

// Found by the tables scenario: the client got INTERNAL.
it('rejects a trim with STORAGE_FULL if its checkpoint does not fit on the disk', async () => {
  const disk = new SimDisk()
  const broker = await openBroker(await openLog(), disk)
  disk.faults.spaceLeft = 0
  await expect(broker.trimLog(1, true)).rejects.toMatchObject({ code: 'STORAGE_FULL' })
  delete disk.faults.spaceLeft
  expect(await broker.trimLog(1, true)).toBe(1)
})

// Seeds that expose each planted bug in `file,sync`; mutations.long.test.ts has the rest.
it.each([2, 6, 13])(
  'never lets the state get ahead of what the log has synced (seed %i)',
  async seed => {
    const { states } = await intervalScenario(seed)
    expect(states.get('rebuilt')).toBe(1)
  },
)

it.each([63, 167])(
  'keeps all brokers consistent when log servers lose power (seed %i)',
  async seed => {
    const { states } = await brokersIntervalScenario(seed)
    expect(states.get('same state everywhere')).toBe(1)
  },
)

it('closes a sealed loglet whose file was released, and then removed by another log', async () => {
  const { failure } = await runSeeds('log', 710_049, { seeds: 1, limits: { 'file.openFiles': 1 } })
  expect(failure).toBeUndefined()
})
