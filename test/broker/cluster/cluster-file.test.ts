// A data directory's owner is recorded at the first start, and checked at every later one before anything is changed.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import { verifyOffline } from '../../../broker/cli/admin/verify-offline.ts'
import {
  type Membership,
  noCluster,
  readOnlyOwner,
} from '../../../broker/core/host/cluster-file.ts'
import { openDataDirectory } from '../../../broker/core/host/data-directory.ts'
import { startBroker } from '../../../broker/index.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { failureOf } from './rpc/net-contract.ts'

let path = ''

beforeEach(() => {
  path = temporaryDirectory()
})

const memberA: Membership = { clusterId: 'c1', nodeId: 'a' }

/** Every file with its content. */
function content(): Record<string, string> {
  const names = readdirSync(path, { recursive: true, encoding: 'utf8' }).sort()
  return Object.fromEntries(
    names.map(name => {
      try {
        return [name, readFileSync(join(path, name), 'hex')]
      } catch {
        return [name, 'a directory']
      }
    }),
  )
}

async function open(
  membership?: Membership,
): Promise<{ nodeId: string; clusterId: string | undefined }> {
  const directory = await openDataDirectory(path, membership === undefined ? {} : { membership })
  directory.release()
  const { nodeId, clusterId } = directory
  return { nodeId, clusterId }
}

async function openError(
  membership: Membership,
): Promise<{ code: string; message: string; details: object }> {
  const before = content()
  try {
    await open(membership)
  } catch (error) {
    expect(content()).toEqual(before)
    return error as { code: string; message: string; details: object }
  }
  throw new Error('opened, but should have been refused')
}

describe('a data directory', () => {
  it('is created for a cluster node, and reopened by it', async () => {
    expect(await open(memberA)).toEqual({ nodeId: 'a', clusterId: 'c1' })
    expect(JSON.parse(readFileSync(join(path, 'cluster.json'), 'utf8'))).toMatchObject(memberA)
    expect(await open(memberA)).toEqual(memberA)
    expect(await open({ clusterId: 'c1', nodeId: undefined })).toEqual(memberA)
  })

  it.each([
    ['another node', { clusterId: 'c1', nodeId: 'b' }, 'node b of cluster c1'],
    ['another cluster', { clusterId: 'c2', nodeId: 'a' }, 'node a of cluster c2'],
    ['a broker without a cluster', noCluster, 'a node without a cluster'],
  ])('is rejected for %s, and left unchanged', async (_whom, membership, name) => {
    await open(memberA)
    expect(await openError(membership)).toMatchObject({
      code: 'DATA_DIR_FOREIGN',
      message: expect.stringContaining(`belongs to node a of cluster c1, but this is ${name}`),
      details: { path, actual: 'node a of cluster c1', expected: name },
    })
    expect(await open(memberA)).toEqual(memberA)
  })

  it('of a standalone broker is rejected by a cluster node', async () => {
    const { nodeId } = await open(noCluster)
    expect(await openError({ clusterId: 'c1', nodeId })).toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    expect(await open(noCluster)).toEqual({ nodeId, clusterId: undefined })
  })

  it('of any owner can be inspected', async () => {
    await open(memberA)
    expect(await open()).toEqual(memberA)
  })

  it('from an older version, which has only a node id, belongs to no cluster', async () => {
    writeFileSync(join(path, 'cluster.json'), '{"nodeId":"n-0123abcd"}\n')
    expect(await open(noCluster)).toEqual({ nodeId: 'n-0123abcd', clusterId: undefined })
  })

  it('with content but no owner is rejected', async () => {
    mkdirSync(join(path, 'loglets'))
    writeFileSync(join(path, 'VERSION'), '1\n')
    expect(await openError(memberA)).toMatchObject({
      code: 'DATA_DIR_FOREIGN',
      message: expect.stringContaining('has loglets but no cluster.json'),
    })
  })

  it.each(['', '{', '[]', 'null', '{}', '{"nodeId":"A B"}', '{"nodeId":"a","clusterId":7}'])(
    'whose cluster.json is %j is refused',
    async text => {
      writeFileSync(join(path, 'VERSION'), '1\n')
      writeFileSync(join(path, 'cluster.json'), text)
      expect(await openError(memberA)).toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    },
  )

  it.each([
    ['nodeId', { clusterId: 'c1', nodeId: 'Not a node' }],
    ['clusterId', { clusterId: 'not a name', nodeId: 'a' }],
  ])('is not created for an invalid %s', async (key, membership) => {
    await expect(open(membership)).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      details: { key },
    })
    expect(readdirSync(path)).not.toContain('cluster.json')
  })

  it.each([
    ['a cache', { ...memberA, storage: 's3://bucket/prefix' }],
    ['a read-only broker', readOnlyOwner],
  ])('of %s is reusable only while it has no data', async (_, owner) => {
    await open(owner)
    expect(await open()).toMatchObject({ clusterId: owner.clusterId })
    mkdirSync(join(path, 'state'))
    expect(await openError(noCluster)).toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    rmSync(join(path, 'state'), { recursive: true })
    expect(await open(noCluster)).toMatchObject({ clusterId: undefined })
  })

  it('is not tied to a bucket whose address is invalid', async () => {
    const error = await failureOf(
      startBroker({ data: path, port: 0, storage: 's3://bucket/log?x=1' }),
    )
    expect(error).toMatchObject({ code: 'INVALID_CONFIG', details: { key: 'storage' } })
    expect(await open(noCluster)).toMatchObject({ clusterId: undefined })
  })

  it('of a cluster is not opened by a standalone broker', async () => {
    await open(memberA)
    const before = content()
    const error = await failureOf(startBroker({ data: path, port: 0 }))
    expect(error).toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    expect(content()).toEqual(before)
  })

  it('of a cluster is not verified offline, because one node cannot determine the end of its log', async () => {
    await open(memberA)
    mkdirSync(join(path, 'metastore'))
    expect(await failureOf(verifyOffline(path))).toMatchObject({
      code: 'INVALID_REQUEST',
      message: expect.stringContaining('node a of cluster c1'),
    })
  })
})
