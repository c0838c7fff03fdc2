// Runs SDK clients with the last release that cannot check which history it is talking to.

import { buildRelease } from '../../upgrade/releases.ts'
import { loadSdk } from '../deployment.ts'
import type { RecoveryClient } from '../types.ts'

export function withOlderSdk(client: RecoveryClient): RecoveryClient {
  return {
    ...client,
    name: `older-${client.name}`,
    kind: 'older SDK',
    start: async context =>
      client.start({ ...context, sdk: await loadSdk(buildRelease('0.15.0')) }),
  }
}
