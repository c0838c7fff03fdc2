// One run for each protocol, and one for the mixes.

import { program, type Run } from '../../ci/target.ts'
import { listCases } from './cases.ts'

const listeners: Readonly<Record<string, readonly string[]>> = {
  kafka: ['broker/kafka', 'broker/service'],
  postgres: ['broker/applications/sql'],
  zookeeper: ['broker/applications/zookeeper'],
  peer: ['broker/cluster/rpc'],
}
const gateway = ['broker/gateway', 'broker/service', 'broker/applications']
const groups = new Set(listCases(() => true).map(({ name }) => name.replace(/\/.*/, '')))

export const runs: readonly Run[] = [...groups].map(name => ({
  name,
  areas: ['broker/core/load', ...(listeners[name] ?? gateway)],
  load: 'timing',
  action: program('chaos/overload/main', '--match', `^${name}(/|$)`),
}))
