// The open segment loses its end in a power cut that one broker survives. That broker must not keep entries that the
// others lost.

import { afterEach, expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import {
  type Loglet,
  type LogletParams,
  type LogletProvider,
  type Lsn,
  position,
} from '../../../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { ports } from '../../../support/loglets/fixture.ts'
import { until } from '../../../support/until.ts'

const passedOver = 100

/** Loglets that discover, when sealed, that their last entries are gone. */
class LosingProvider implements LogletProvider {
  readonly kind = 'memory'
  readonly scope = 'cluster'
  readonly volatile = false
  lost: number | undefined
  private readonly inner = new MemoryLogletProvider()

  validate(params: LogletParams): void {
    this.inner.validate(params)
  }

  async create(id: string, params: LogletParams): Promise<Loglet> {
    const loglet = await this.inner.create(id, params)
    const checkTail = loglet.checkTail.bind(loglet)
    loglet.checkTail = async signal => {
      const state = await checkTail(signal)
      if (!state.sealed || this.lost === undefined) return state
      const { tail } = state
      return {
        tail: position(tail + passedOver),
        sealed: true,
        lostFrom: position(tail - this.lost),
      }
    }
    return loglet
  }

  open(id: string, params: LogletParams): Promise<Loglet> {
    return this.inner.open(id, params)
  }

  remove(id: string): Promise<void> {
    return this.inner.remove(id)
  }
}

let broker: Broker | undefined
afterEach(() => broker?.close())

async function openBroker(): Promise<{
  provider: LosingProvider
  log: VirtualLog
  failures: Error[]
}> {
  const provider = new LosingProvider()
  const failures: Error[] = []
  const log = await VirtualLog.open({
    ...ports,
    metaStore: new MemoryMetaStore(),
    registry: new LogletRegistry([provider]),
    initialSpec: 'memory',
  })
  broker = await Broker.open({
    ...ports,
    defer: setImmediate,
    disk: new SimDisk(),
    log,
    store: new MemoryStore(),
    checkpointsDir: 'checkpoints',
    nodeId: 'n1',
    onFatal: error => failures.push(error),
  })
  return { provider, log, failures }
}

it('stops a broker that had applied the lost entries', async () => {
  const { provider, log, failures } = await openBroker()
  const { applied } = broker as Broker
  provider.lost = 1
  await log.reconfigure(0, 'memory', 'power cut')
  await until(() => failures.length > 0)
  expect(failures[0]).toMatchObject({ code: 'STATE_BEHIND', details: { applied } })
  const [sealed] = log.chain.segments
  const end = applied + passedOver
  expect(sealed?.holes).toEqual([{ gap: 'lost', from: applied - 1, to: end }])
  // All brokers see the same gap, even if the loglet still has the entry.
  expect(await log.readNext((applied - 1) as Lsn, applied as Lsn, 1000)).toEqual([
    { kind: 'gap', gap: 'lost', from: applied - 1, to: end, isAgreed: true },
  ])
})

it('lets a broker continue if it had applied none of them', async () => {
  const { provider, log, failures } = await openBroker()
  const { applied } = broker as Broker
  provider.lost = 0
  await log.reconfigure(0, 'memory', 'power cut')
  await (broker as Broker).sync()
  expect((broker as Broker).applied).toBeGreaterThanOrEqual(applied + passedOver)
  expect(failures).toEqual([])
})
