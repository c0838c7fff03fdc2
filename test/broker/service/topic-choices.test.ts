// Topic settings with fixed choices.

import { expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'

it('stores a choice in its own spelling, whatever its letter case', async () => {
  await using broker = await startBroker({ loglet: 'memory', port: 0 })
  await using client = await connect(broker.url)
  const admin = client.admin()
  const config = { 'cleanup.policy': ' Compact, DELETE ', 'logloom.key.index': 'TRUE' }
  await admin.createTopic('t', { config })
  await admin.alterTopic('t', { 'message.timestamp.type': 'logappendtime' })
  expect((await admin.describeTopic('t')).config).toEqual({
    'cleanup.policy': 'compact,delete',
    'logloom.key.index': 'true',
    'message.timestamp.type': 'LogAppendTime',
  })
})
