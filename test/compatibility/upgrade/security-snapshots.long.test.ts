// Release 0.6.0 rejects a snapshot with security entries that it would misread.
//
// Areas: broker/core/security, broker/core/snapshot

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { connectionTo, secureCluster } from '../../support/broker/kafka/secure-cluster.ts'
import { importFrom } from './release.ts'
import { withRelease } from './releases.ts'
import { gated, read } from './security-gates.ts'

async function snapshotAfter(op: string, fields: Frame): Promise<string> {
  const { broker } = await secureCluster()
  const connection = await connectionTo(broker)
  await connection.call(op, fields)
  const file = join(broker.root, 'one.snapshot')
  await createSnapshot(connection, file)
  return file
}

it('0.6.0 accepts a snapshot only with the security entries that it knows', () =>
  withRelease('0.6.0', async ({ cli }) => {
    const { checkArchive } = (await importFrom(
      join(cli, '../../..'),
      'broker/snapshot/check-archive.js',
    )) as typeof import('../../../broker/core/snapshot/check-archive.ts')
    const { totals } = await checkArchive(await snapshotAfter('createAcls', { bindings: [read] }))
    expect(totals.rights).toBe(1)
    for (const [op, fields] of gated.filter(([name]) => name !== 'deleteAcls'))
      await expect(checkArchive(await snapshotAfter(op, fields)), op).rejects.toThrow(
        /ACL binding|a principal/,
      )
  }))
