// One run for each protocol, and one for the mixes.

import { program, type Run } from '../../ci/target.ts'
import { listCases } from './cases.ts'

const listeners: Readonly<Record<string, string>> = {
  kafka: 'broker/kafka',
  postgres: 'broker/applications/sql',
  zookeeper: 'broker/applications/zookeeper',
  peer: 'broker/cluster/rpc',
}
const groups = new Set(listCases(() => true).map(({ name }) => name.replace(/\/.*/, '')))

export const runs: readonly Run[] = [...groups].map(name => ({
  name,
  areas: ['broker/core/load', listeners[name] ?? 'broker/gateway'],
  load: 'timing',
  action: program('chaos/overload/main', '--match', `^${name}(/|$)`),
}))
