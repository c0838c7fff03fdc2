// Which closed connections of share group workers are reported, and what a mass disconnect costs.

import { setImmediate as nextIteration } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { ShareGroup } from '../../../broker/core/state/share/share-group.ts'
import { DisconnectReporter } from '../../../broker/service/share/disconnect-reporter.ts'
import { ShareWorkers } from '../../../broker/service/share/share-workers.ts'
import type { Message, Net } from '../../../loglets/ports/net.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { ClusterNodeStatus } from '../../../wire/responses/log.ts'

/** A broker with one peer, and a group in which `holders` have locks. */
function setUp(holders: readonly string[]) {
  const seen = { lockScans: 0, reported: [] as unknown[] }
  const listHolders = (): readonly string[] => {
    seen.lockScans++
    return holders
  }
  const partitions = new Map([['0', { held: holders.length, holders: listHolders }]])
  const group = { name: 'g', partitions } as unknown as ShareGroup
  const net = {
    handle: () => () => {},
    call: async (_node: string, _verb: string, { memberId }: Message) => {
      seen.reported.push(memberId)
      return {}
    },
  } as unknown as Net
  const dependencies = {
    broker: { clock: nodeClock, now: 0, shareGroup: () => group },
    cluster: { net },
    nodes: () => [{ node: 'peer', url: 'ws://peer' } as ClusterNodeStatus],
  }
  const workers = new ShareWorkers(dependencies)
  const reporter = new DisconnectReporter({ ...dependencies, workers })
  /** @returns a function that closes the connection */
  const connect = (memberId: string, isPersistent = true): (() => void) => {
    let close = (): void => {}
    const onClosing = (fn: () => void): (() => void) => {
      close = fn
      return () => {}
    }
    const caller = { name: 'client', address: '127.0.0.1', isClosing: false, onClosing }
    workers.onRequest(caller, { group: 'g', memberId }, 0, isPersistent)
    return close
  }
  return { connect, reporter, seen }
}

it('checks the locks once for the workers that disconnect together, and reports the holders', async () => {
  const ids = Array.from({ length: 200 }, (_, i) => `w${i}`)
  const { connect, seen } = setUp(ids.slice(0, 50))
  for (const close of ids.map(id => connect(id))) close()
  await nextIteration()
  expect(seen).toEqual({ lockScans: 1, reported: ids.slice(0, 50) })
})

it('reports a worker when its last connection closes, even if the broker then stops', async () => {
  const { connect, reporter, seen } = setUp(['w'])
  const [closeFirst, closeSecond] = [connect('w'), connect('w', false)]
  closeFirst()
  await nextIteration()
  expect(seen.reported).toEqual([])
  closeSecond()
  reporter.close()
  expect(seen.reported).toEqual(['w'])
})

it('reports neither a worker that reconnects at once nor one without a persistent connection', async () => {
  const { connect, seen } = setUp(['back', 'http'])
  connect('back')()
  connect('back')
  connect('http', false)()
  await nextIteration()
  expect(seen.reported).toEqual([])
})
