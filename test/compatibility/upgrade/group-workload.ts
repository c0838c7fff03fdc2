// What applications leave behind with a release's default settings: idle groups, dead letters, jobs and expiring rows.

import type { Client } from '../../../client/index.ts'
import { until } from '../../support/until.ts'

const forever = { 'retention.ms': '-1' }
const earliest = { autoOffsetReset: 'earliest' } as const
const fail = (): Promise<never> => Promise.reject(new Error('down'))

/** The group `billing` and the queue `invoices` have read this record of `ledger`, and not the next two. */
export const ledger = { read: 'first', unread: ['second', 'third'] } as const

export async function runGroupWorkload(client: Client): Promise<void> {
  const [admin, producer] = [client.admin(), client.producer()]
  await admin.createTopic('ledger', { partitions: 2, config: forever })
  await producer.send('ledger', { key: 'ann', value: ledger.read })
  for (const member of [
    client.consumer({ groupId: 'billing', topics: 'ledger', ...earliest }),
    client.consumer({ groupId: 'manual', pattern: 'led.*', autoCommit: false, ...earliest }),
    client.queue({ group: 'invoices', topics: 'ledger', ...earliest }),
  ])
    await member.run(() => void member.close())
  for (const value of ledger.unread) await producer.send('ledger', { key: 'ann', value })
  const waiting = client.consumer({ groupId: 'waiting', topics: 'missing' })
  await waiting.join()
  await waiting.close()

  await admin.createTopic('orders', { config: forever })
  for (const key of ['a', 'b', 'c']) await producer.send('orders', { key, value: key })
  let failures = 0
  const failing = { topics: 'orders', onError: () => failures++, ...earliest }
  const members = [
    client.consumer({ groupId: 'charger', ...failing }),
    client.queue({ group: 'refunder', deliveryCountLimit: 1, ...failing }),
  ] as const
  const running = [members[0].run(fail, { deadLetter: 'orders.dlq' }), members[1].run(fail)]
  await until(() => failures === 6)
  await Promise.all([...members.map(member => member.close()), ...running])
  await admin.replayDeadLetters('orders.dlq', { key: 'a' })

  await admin.createTopic('emails')
  await client.jobs('emails').add('ann', { id: 'welcome' })
  await admin.createTable('sessions')
  const sessions = client.table<number>('sessions', { as: 'json' })
  await sessions.put('ann', 1, { ttlMs: 100 * 365 * 86_400_000 })
  await sessions.update('ann', (count = 0) => count + 1)
  await admin.createTopic('stamped', { config: { 'message.timestamp.type': 'LogAppendTime' } })
  await producer.send('stamped', { value: 'old', timestamp: 1 })
}
