// Adds each payment to its account, once. Usage: node ledger.js

import { connect } from 'logloom/client'
import { isOutage, pool, queryWithRetry } from './database.js'

const client = await connect(process.env.LOGLOOM_URL ?? 'ws://localhost:5640')
process.once('SIGTERM', () => void client.close())
const consumer = client.consumer({
  groupId: 'ledger',
  // After a crash, the next run takes over at once instead of waiting for the session timeout.
  groupInstanceId: 'ledger-1',
  topics: 'payments',
  as: 'json',
  autoOffsetReset: 'earliest',
})

let isPaused = false
await consumer.run(apply, { concurrency: 8, retry: { maxRetries: 3 }, deadLetter: 'payments.dlq' })
await pool.end()

async function apply({ value: { id, account, cents } }) {
  try {
    // A record can be delivered twice, so the statement changes the balance only if the id is new.
    await pool.query(
      `WITH new AS (INSERT INTO applied VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING account)
       UPDATE accounts SET cents = cents + $3 FROM new WHERE name = new.account`,
      [id, account, cents],
    )
  } catch (error) {
    if (isOutage(error) && !isPaused) void pauseDuringOutage()
    throw error
  }
}

/** The pause holds back the retries, so an outage makes no dead letters. */
async function pauseDuringOutage() {
  isPaused = true
  consumer.pause('payments')
  await queryWithRetry('SELECT 1')
  isPaused = false
  consumer.resume('payments')
}
