// The state machine of a built release, for the scripts that record its rules of apply.

import type { StateMachine } from '../../../broker/core/state/state-machine.ts'
import { importFrom } from './release.ts'

export type StateModules = typeof import('../../../broker/index.ts') &
  typeof import('../../../broker/applications/index.ts') &
  typeof import('../../../broker/core/host/release-level.ts') &
  typeof import('../../../broker/core/state/entry/entry.ts') &
  typeof import('../../../broker/core/state/state-machine.ts') &
  typeof import('../../../broker/core/state/store/memory-store.ts')

const paths = ['index', 'applications/index', 'core/host/release-level'].concat(
  ['entry/entry', 'state-machine', 'store/memory-store'].map(path => `core/state/${path}`),
)

export async function stateModulesIn(folder: string): Promise<StateModules> {
  const modules = await Promise.all(paths.map(path => importFrom(folder, `broker/${path}.js`)))
  return Object.assign({}, ...modules) as StateModules
}

export function newStateMachine(release: StateModules): StateMachine {
  const states = release.applications.flatMap(({ state }) => state ?? [])
  return new release.StateMachine(new release.MemoryStore(), states)
}
