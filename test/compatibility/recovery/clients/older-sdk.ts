// Runs SDK clients with the last release that cannot check which history it is talking to.

import { buildRelease } from '../../upgrade/releases.ts'
import { loadSdk } from '../deployment.ts'
import type { RecoveryClient } from '../types.ts'

/** The first call in a checkout blocks the process, so it must precede the events. */
export function buildOlderSdk(): string {
  return buildRelease('0.15.0')
}

export function withOlderSdk(client: RecoveryClient): RecoveryClient {
  return {
    ...client,
    name: `older-${client.name}`,
    kind: 'older SDK',
    start: async context => client.start({ ...context, sdk: await loadSdk(buildOlderSdk()) }),
  }
}
