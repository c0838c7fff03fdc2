// Records where the log of a data directory came from. Its chain shows that only until it is trimmed.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { BrokerLogger } from '../core/host/logger.ts'
import { readOptional, writeDurably } from '../core/host/small-files.ts'

export interface FormerBucket {
  readonly location: string
  /** When the log left it, in ms since the epoch. */
  readonly leftAt: number
}

const formerBucketFile = 'former-bucket'
const createdHereFile = 'created-here'

export function readFormerBucket(path: string): FormerBucket | undefined {
  const [location, leftAt = ''] = readOptional(join(path, formerBucketFile))?.split('\n') ?? []
  return location === undefined ? undefined : { location, leftAt: Date.parse(leftAt) || 0 }
}

/** Call it once the directory has the chain. */
export function recordFormerBucket(path: string, location: string): void {
  writeDurably(path, formerBucketFile, `${location}\n${new Date().toISOString()}\n`)
}

export function isCreatedHere(path: string): boolean {
  return existsSync(join(path, createdHereFile))
}

/** A broker must start on a full disk, so a failure is left for the next start to repair. */
export function recordCreatedHere(path: string, logger: BrokerLogger): void {
  try {
    if (!isCreatedHere(path)) writeDurably(path, createdHereFile, '')
  } catch (error) {
    logger.warn(
      { path, error: (error as Error).message },
      'cannot record that the log was created here',
    )
  }
}
