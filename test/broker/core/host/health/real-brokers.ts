// Brokers in this process, which are removed when the test ends.

import { onTestFinished } from 'vitest'
import { type RunningBroker, type StartBrokerOptions } from '../../../../../broker/index.ts'
import { storageBrokers } from '../../../../support/broker/cluster/storage-brokers.ts'
import { ThreeNodes } from '../../../../support/broker/cluster/three-nodes.ts'

export async function startStandalone(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  return (await storageBrokers()).start({ storage: '', ...options })
}

export async function prepareNodes(): Promise<ThreeNodes> {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  return nodes
}

export function firstNode(nodes: ThreeNodes): RunningBroker {
  return nodes.running.get('n1') as RunningBroker
}
