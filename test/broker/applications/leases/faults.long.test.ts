// Leases and locks when a holder or a broker stops.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { expect, it, onTestFinished } from 'vitest'
import { leaseState } from '../../../../broker/applications/leases/state/lease-machine.ts'
import type { RunningBroker } from '../../../../broker/index.ts'
import { JumpingClock } from '../../../client/table/jumping-clock.ts'
import { freePort } from '../../../harness/free-port.ts'
import { type NodeName, ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { storedBroker } from '../../../support/broker/data-copies.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { connectForTest, keysOf, valuesIn } from '../../../support/client/table/setup.ts'
import { pauseProcess } from '../../../support/pause-process.ts'
import { until } from '../../../support/until.ts'
import { startWorld } from '../tables/watch-helpers.ts'

const ttlMs = 3_600_000

/** Takes the lock, and tries to write with it once its input has ended. It ignores `lock.signal`. */
const holderSource = `
  import { once } from 'node:events'
  import { connect } from '${new URL('../../../../dist/broker/bundle/client.js', import.meta.url).href}'
  const client = await connect(process.argv[1])
  const table = client.table('t')
  const report = promise => promise.then(() => 'ok', error => error.code).then(console.log)
  await report(table.lock('lock', async lock => {
    console.log(lock.token)
    await once(process.stdin.resume(), 'end')
    console.log(lock.signal.aborted)
    await report(client.transaction(tx => { tx.require(lock); tx.put(table, 'data', 'stale') }))
    await report(client.transaction(tx => { tx.require(lock); tx.send('out', { value: 'stale' }) }))
  }, { ttlMs: 2000 }))
  await client.close()`

it('a holder that was paused past its lease can write to neither a table nor a topic', async () => {
  const { broker, client, table } = await startWorld()
  const holder = spawn(process.execPath, ['--input-type=module', '-e', holderSource, broker.url], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  onTestFinished(() => void holder.kill('SIGKILL'))
  const lines: string[] = []
  createInterface(holder.stdout).on('line', line => lines.push(line))
  const token = Number(await until(() => lines.shift()))
  pauseProcess(holder)
  await table.lock(
    'lock',
    async lock => {
      expect(lock.token).toBeGreaterThan(token)
      holder.stdin.end()
      holder.kill('SIGCONT')
      await until(() => lines.length === 4 && holder.exitCode === 0)
      await client.transaction(tx => {
        tx.require(lock)
        tx.send('out', { value: 'new' })
      })
    },
    { ttlMs },
  )
  expect(lines).toEqual(['true', 'LEASE_EXPIRED', 'LEASE_EXPIRED', 'LEASE_EXPIRED'])
  expect([await keysOf(table.list()), await valuesIn(client, 'out')]).toEqual([[], ['new']])
})

/** Holds a lock, and abandons a short lease, across `fault`, which returns the broker that then serves the client. */
async function expectSurvival(url: string, fault: () => Promise<RunningBroker>): Promise<void> {
  const clock = new JumpingClock()
  const client = await connectForTest(url, { clock })
  await client.admin().createTable('t')
  const table = client.table('t')
  const lease = await client.lease({ ttlMs })
  const raw = await RawClient.connect(url)
  await table.lock(
    'lock',
    async lock => {
      const abandoned = (await raw.call('grantLease', { ttlMs: 2000 }))['lease'] as string
      await raw.close()
      const { broker } = await fault()
      const leases = broker.machineOf(leaseState)
      await until(() => !leases.isLive(abandoned))
      clock.advance(ttlMs / 2)
      await until(() => (leases.get(lease.id)?.renewals ?? 0) > 0)
      await client.transaction(tx => {
        tx.require(lock)
        tx.put(table, 'data', '')
      })
    },
    { lease },
  )
  expect(await keysOf(table.list())).toEqual(['data'])
}

it('after a restart, a renewed lease keeps its lock and an abandoned one ends', async () => {
  const settings = { port: await freePort(), drainMs: 100 }
  const first = await storedBroker({ settings })
  await expectSurvival(first.url, async () => {
    await first.close()
    return storedBroker({ data: first.data, settings })
  })
})

it('after the loss of the maintenance leader, a renewed lease keeps its lock and an abandoned one ends', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => ({ drainMs: 100 }))
  const jobLeader = (): [NodeName, RunningBroker] | undefined =>
    [...nodes.running].find(([, { broker }]) => broker.isLeader)
  for (const { url } of nodes.running.values()) {
    // The client learns the other brokers from the one that it connects to.
    const client = await connectForTest(url)
    await until(async () => (await client.admin().describeCluster()).nodes.every(n => n.url))
  }
  const [name, { url }] = await until(jobLeader)
  await expectSurvival(url, async () => {
    await nodes.stop(name)
    return (await until(jobLeader))[1]
  })
})
