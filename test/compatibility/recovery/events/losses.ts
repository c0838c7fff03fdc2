// Events in which the log continues after it has lost acknowledged entries.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Deployment } from '../deployment.ts'
import { settle } from '../oracle/checks.ts'
import type { RecoveryEvent } from '../types.ts'

/** The loss is in a sealed segment, which the state has applied. */
const sealedLoss = { loses: 'records', offsets: 'continue' } as const

export const losses: readonly RecoveryEvent[] = [
  {
    name: 'power-cut',
    sizes: [1, 3],
    loses: 'tail',
    offsets: 'jump',
    isUnsynced: true,
    flags: ({ loglet }) => ['--loglet', `${loglet},sync=60000ms`],
    prepare: powerCut,
  },
  {
    name: 'accept-loss',
    sizes: [1],
    loses: 'tail',
    offsets: 'jump',
    flags: deployment => ['--storage', deployment.bucketUrl()],
    prepare: missingObject,
  },
  {
    name: 'memory-segment',
    sizes: [1],
    loses: 'records',
    offsets: 'jump',
    isUnsynced: true,
    prepare: async deployment => {
      await (await deployment.inspector()).admin().switchLog('memory')
      return async () => {
        // The state is saved, with the sequence numbers of the lost writes.
        await deployment.stop('SIGTERM')
        await deployment.start()
      }
    },
  },
  {
    name: 'lost-log-dirs',
    sizes: [1],
    loses: 'records',
    offsets: 'jump',
    flags: deployment => ['--loglet', 'file', '--log-dirs', logDirs(deployment).join()],
    prepare: lostLogDir,
  },
  { ...sealedLoss, name: 'forced-removal', sizes: [3], prepare: forcedRemoval },
  { ...sealedLoss, name: 'corruption', sizes: [1, 3], prepare: corruption },
]

type Run = () => Promise<void>

async function powerCut(deployment: Deployment): Promise<Run> {
  await deployment.takeImages()
  return async () => {
    await deployment.stop()
    await deployment.restoreImages()
    for (const file of listFiles(deployment.directory)) {
      if (basename(file) === 'boot') writeFileSync(file, 'an earlier boot\n')
    }
    await deployment.start()
  }
}

/** The bucket lacks the first block after the recovery point, so the later ones are discarded. */
async function missingObject(deployment: Deployment): Promise<Run> {
  const { objects } = deployment.s3
  const kept = new Set(objects.keys())
  const newBlocks = (): string[] =>
    [...objects.keys()].filter(key => !kept.has(key) && key.includes('/b/')).sort()
  return async () => {
    // A block that is missing among the last 8 looks like a crash.
    const producer = (await deployment.inspector()).producer()
    while (newBlocks().length < 12) await producer.send('padding', { value: '' })
    await deployment.destroy()
    objects.delete(newBlocks()[0] as string)
    await acceptLoss(deployment, ['--storage', deployment.bucketUrl()], '--accept-loss')
  }
}

/** The first segment is on one disk, and the open one on both. The other disk is lost. */
async function lostLogDir(deployment: Deployment): Promise<Run> {
  const [lost = '', kept = ''] = logDirs(deployment).sort(
    (a, b) => listFiles(a).length - listFiles(b).length,
  )
  await (await deployment.inspector()).admin().switchLog('striped:2:file')
  return async () => {
    await deployment.stop()
    rmSync(lost, { recursive: true })
    await acceptLoss(deployment, ['--log-dirs', kept], '--lost-log-dirs')
  }
}

/** The removed node had the only replica of a segment. */
async function forcedRemoval(deployment: Deployment): Promise<Run> {
  const admin = (await deployment.inspector()).admin()
  await admin.switchLog('native,replicas=1')
  return async () => {
    const { id } = (await admin.describeLog()).segments.at(-1) ?? assert.fail()
    await deployment.command('log', 'switch', 'native')
    const node = deployment.nodes.find(({ data }) =>
      listFiles(data).some(file => file.includes(id)),
    )
    assert(node !== undefined, `no node has segment ${id}`)
    await deployment.destroy([node])
    await deployment.command('cluster', 'remove', node.name, '--force')
    // The others still have the records in their caches.
    await deployment.stop('SIGTERM')
    await deployment.start(
      [],
      deployment.nodes.filter(other => other !== node),
    )
  }
}

/** Each replica of the records that contain `at-risk` or `in-flight` is corrupt. */
async function corruption(deployment: Deployment): Promise<Run> {
  return async () => {
    await deployment.command('log', 'seal')
    await deployment.stop('SIGTERM')
    for (const file of deployment.nodes.flatMap(({ data }) => listFiles(join(data, 'loglets')))) {
      const content = readFileSync(file, 'latin1')
      const corrupt = content.replaceAll(/at-risk|in-flight/g, text => text.toUpperCase())
      if (corrupt !== content) writeFileSync(file, corrupt, 'latin1')
    }
    await deployment.start()
  }
}

/** The first start must fail, and give the id that accepts the loss. */
async function acceptLoss(
  deployment: Deployment,
  flags: readonly string[],
  flag: string,
): Promise<void> {
  const error = await settle(deployment.start(flags))
  const [, id] = new RegExp(`${flag} ([\\w-]+)`).exec(error?.message ?? '') ?? []
  assert(id !== undefined, `the start did not ask for ${flag}: ${error?.message}`)
  await deployment.start([...flags, flag, id])
}

function logDirs({ directory }: Deployment): string[] {
  return [join(directory, 'disk-a'), join(directory, 'disk-b')]
}

function listFiles(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile())
    .map(entry => join(entry.parentPath, entry.name))
}
