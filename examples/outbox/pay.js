// Stores payments, each with its event in the outbox, in one transaction. Usage: node pay.js ACCOUNT CENTS [COUNT]

import { pool } from './database.js'

const [account, cents, count = '1'] = process.argv.slice(2)
await pool.query(
  `WITH paid AS (
     INSERT INTO payments SELECT gen_random_uuid(), $1, $2 FROM generate_series(1, $3) RETURNING *
   )
   INSERT INTO outbox (id, key, value) SELECT id, account, to_jsonb(paid) FROM paid`,
  [account, cents, count],
)
await pool.end()
