// Events that replace the log: by an earlier copy of it, or by another log.

import { join } from 'node:path'
import type { Deployment } from '../deployment.ts'
import type { RecoveryEvent } from '../types.ts'

const rollback = { sizes: [1, 3], loses: 'tail', offsets: 'reused' } as const
const replacement = { sizes: [1, 3], loses: 'everything', offsets: 'reused' } as const

/** The number of records in each topic of the other log. No client has read that far. */
const foreignRecords = 40

export const restores: readonly RecoveryEvent[] = [
  { ...rollback, name: 'snapshot', prepare: snapshot('--move') },
  {
    ...rollback,
    name: 'snapshot-jump',
    offsets: 'jump',
    prepare: snapshot('--offset-jump', '1000'),
  },
  { ...rollback, name: 'copy', prepare: copy() },
  { ...rollback, name: 'copy-assume-loss', offsets: 'jump', prepare: copy('--assume-loss') },
  { ...rollback, name: 'disk-rollback', prepare: diskRollback() },
  {
    ...rollback,
    name: 'disk-rollback-assume-loss',
    offsets: 'jump',
    prepare: diskRollback('--assume-loss'),
  },
  {
    ...rollback,
    name: 'bucket-copy',
    sizes: [1],
    flags: deployment => ['--storage', deployment.bucketUrl()],
    prepare: bucketCopy,
  },
  { ...replacement, name: 'wipe', prepare: async deployment => () => wipe(deployment) },
  { ...replacement, name: 'other-log', prepare: otherLog },
]

function snapshot(...flags: readonly string[]): RecoveryEvent['prepare'] {
  return async deployment => {
    const file = join(deployment.directory, 'backup.snapshot')
    await deployment.command('snapshot', 'create', file)
    return async () => {
      await wipe(deployment)
      await deployment.command('snapshot', 'restore', file, '--with-security', ...flags)
    }
  }
}

function copy(...flags: readonly string[]): RecoveryEvent['prepare'] {
  return async deployment => {
    await deployment.takeImages()
    return async () => {
      await deployment.destroy()
      await deployment.restoreImages()
      await deployment.start(flags)
    }
  }
}

/** The broker cannot tell a disk that was rolled back in place from a crash. */
function diskRollback(...flags: readonly string[]): RecoveryEvent['prepare'] {
  return async deployment => {
    await deployment.takeImages()
    return async () => {
      await deployment.stop()
      await deployment.restoreImages()
      await deployment.start(flags)
    }
  }
}

async function bucketCopy(deployment: Deployment): Promise<() => Promise<void>> {
  const { objects } = deployment.s3
  for (const [key, object] of new Map(objects)) objects.set(key.replace(/^log/, 'copy'), object)
  return async () => {
    await deployment.destroy()
    await deployment.start(['--storage', deployment.bucketUrl('copy')])
  }
}

async function wipe(deployment: Deployment): Promise<void> {
  await deployment.destroy()
  await deployment.start()
}

/** The other log has topics of its own, which may have the ids that the clients know, and it is longer. */
async function otherLog(deployment: Deployment): Promise<() => Promise<void>> {
  return async () => {
    const original = await deployment.inspector()
    const topics = await original.admin().listTopics()
    const position = await original.snapshot()
    await wipe(deployment)
    const client = await deployment.inspector()
    const records = (topic: string): { topic: string; value: string }[] =>
      Array.from({ length: foreignRecords }, () => ({ topic, value: '"foreign"' }))
    await Promise.all(topics.map((_, i) => client.producer().sendBatch(records(`foreign-${i}`))))
    const producer = client.producer()
    while ((await client.snapshot()) <= position) await producer.sendBatch(records('foreign-0'))
  }
}
