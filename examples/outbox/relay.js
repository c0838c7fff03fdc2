// Sends the events of the outbox to the topic `payments`, once each. Usage: node relay.js

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'logloom/client'
import { queryWithRetry } from './database.js'

const client = await connect(process.env.LOGLOOM_URL ?? 'ws://localhost:5640')
const producer = client.producer()

for (;;) {
  const { rows } = await queryWithRetry('SELECT * FROM outbox ORDER BY position LIMIT 500')
  if (rows.length === 0) {
    await sleep(100)
    continue
  }
  // After a crash before the deletion, the next relay sends these rows again, and the broker recognizes their ids.
  await Promise.all(
    rows.map(({ id, key, value }) =>
      producer.send('payments', { key, value }, { idempotencyKey: id }),
    ),
  )
  await queryWithRetry('DELETE FROM outbox WHERE position = ANY ($1)', [
    rows.map(row => row.position),
  ])
}
