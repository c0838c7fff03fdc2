// Promotions of a mirror, as in docs/operate/mirror.md. One broker replaces the primary, whatever its size.

import { errorResponse } from '../../../support/loglets/s3/fake-s3.ts'
import type { Deployment } from '../deployment.ts'
import type { RecoveryEvent } from '../types.ts'

const lossless = { sizes: [1, 3], loses: 'nothing', offsets: 'continue' } as const
const lossy = { sizes: [1, 3], loses: 'tail', offsets: 'jump' } as const

export const promotions: readonly RecoveryEvent[] = [
  {
    ...lossless,
    name: 'promotion-sync',
    prepare: async deployment => {
      await startMirror(deployment, '--acks', 'both')
      return () => promote(deployment)
    },
  },
  {
    ...lossless,
    name: 'handover',
    isGraceful: true,
    prepare: async deployment => {
      await startMirror(deployment)
      return async () => {
        await deployment.command('log', 'mirror', 'handover')
        await promote(deployment)
      }
    },
  },
  {
    ...lossless,
    name: 'failback',
    sizes: [1],
    prepare: async deployment => {
      await startMirror(deployment, '--acks', 'both')
      return async () => {
        await promote(deployment)
        await deployment.stop('SIGTERM')
        await deployment.destroy()
        await deployment.launch(['--from-storage', deployment.bucketUrl()])
        await deployment.command('log', 'move', 'all', 'striped:auto:file')
      }
    },
  },
  { ...lossy, name: 'promotion-async', prepare: laggingMirror() },
  { ...lossy, name: 'promotion-small-jump', prepare: laggingMirror('--offset-jump', '1000') },
  { ...lossy, name: 'forced-primary-assume-loss', prepare: forcedPrimary('--assume-loss') },
  { ...lossy, name: 'forced-primary', offsets: 'reused', prepare: forcedPrimary() },
]

function laggingMirror(...flags: readonly string[]): RecoveryEvent['prepare'] {
  return async deployment => {
    await startMirror(deployment)
    deployment.s3.before = () => errorResponse(403, 'AccessDenied')
    return () => promote(deployment, flags)
  }
}

/** The primary continues without its synchronous mirror, which cannot be told. */
function forcedPrimary(...flags: readonly string[]): RecoveryEvent['prepare'] {
  return async deployment => {
    await startMirror(deployment, '--acks', 'both')
    deployment.s3.before = () => errorResponse(403, 'AccessDenied')
    await deployment.command('log', 'mirror', 'pause')
    return () => promote(deployment, flags)
  }
}

/** Resolves once the mirror has caught up. */
async function startMirror(deployment: Deployment, ...flags: readonly string[]): Promise<void> {
  await deployment.command('log', 'mirror', deployment.bucketUrl(), ...flags)
}

async function promote(deployment: Deployment, flags: readonly string[] = []): Promise<void> {
  await deployment.destroy()
  deployment.s3.before = () => undefined
  await deployment.launch(['--storage', deployment.bucketUrl(), '--promote', ...flags])
}
