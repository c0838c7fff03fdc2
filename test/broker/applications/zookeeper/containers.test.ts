import { expect, it } from 'vitest'
import {
  addWatchModes,
  createModes,
  op,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { until } from '../../../support/until.ts'
import { startZooKeeperBroker } from './start.ts'

const settings = { zookeeperContainerCheckMs: 100 }

it('deletes a container once it has lost its last child, and then an emptied container above it', async () => {
  const { connect } = await startZooKeeperBroker(settings)
  const [client, holder] = [await connect(), await connect()]
  await client.call(op.createContainer('/outer'))
  // The check ignores ACLs.
  await client.call(op.createContainer('/outer/inner'))
  await client.call(op.setAcl('/outer', [{ perms: 1, scheme: 'world', id: 'anyone' }]))
  await holder.call(op.create('/outer/inner/lock', '', { mode: createModes.ephemeral }))
  expect(await client.call(op.exists('/outer'))).toMatchObject({ ephemeralOwner: 0n })
  await client.call(op.addWatch('/outer', addWatchModes.recursive))
  await client.call(op.getChildren('/', true))
  await holder.close()
  await until(() => client.events.length >= 4)
  expect(client.events).toEqual([
    'NodeDeleted /outer/inner/lock',
    'NodeDeleted /outer/inner',
    'NodeDeleted /outer',
    'NodeChildrenChanged /',
  ])
})

it('keeps containers that are new or in use, and a plain node that replaced a container', async () => {
  const client = await (await startZooKeeperBroker(settings)).connect()
  const emptied = (path: string) => [op.create(`${path}/x`), op.delete(`${path}/x`)]
  const results = await client.call(
    op.multi(
      op.createContainer('/new'),
      op.createContainer('/used'),
      ...emptied('/used'),
      op.create('/used/y'),
      op.createContainer('/plain'),
      op.delete('/plain'),
      op.create('/plain'),
      ...emptied('/plain'),
      op.createContainer('/z'),
      ...emptied('/z'),
    ),
  )
  expect(results.filter(({ type }) => type === -1)).toEqual([])
  // The deletion of /z shows that a check has run.
  await until(async () => (await client.send(op.exists('/z'))).error === 'NoNode')
  expect((await client.call(op.getChildren('/'))).sort()).toEqual([
    'new',
    'plain',
    'used',
    'zookeeper',
  ])
})
