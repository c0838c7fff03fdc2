// `--dry-run` of the commands that do not ask for a confirmation.

import { expect, it } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { startBroker } from '../../../support/broker/cli/cli-process.ts'

it('revokes no key, removes no quota and closes no connection', async () => {
  const broker = await startBroker()
  await using client = await connect(broker.url)
  const admin = client.admin()
  const { tokenId } = await admin.createToken({ principal: 'User:a' })
  await admin.setQuota('User:a', { topics: 1 })
  await admin.setClientQuota({ clientId: 'c' }, { producerByteRate: 1 })
  const id = (await admin.listConnections()).connections[0]?.id
  const commands = [
    `token revoke ${tokenId}`,
    'quota delete User:a',
    'quota delete --client-id c',
    `connection close ${id}`,
  ]
  for (const command of commands) {
    const { code, stdout } = await broker.run([...command.split(' '), '--dry-run'])
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/^would have .*\ndry run: nothing was changed\n$/),
    ])
  }
  const lists = await Promise.all([
    admin.listTokens(),
    admin.listQuotas(),
    admin.listClientQuotas(),
  ])
  expect(lists.map(list => list.length)).toEqual([1, 1, 1])
  expect((await admin.listConnections()).connections[0]?.id).toBe(id)
})
