// Turns orders into shipments and keeps the stock in a table. Usage: node inventory.js [ORDERS]

import { connect } from 'logloom/client'

const products = ['tea', 'milk', 'rice']
const client = await connect(process.env.LOGLOOM_URL ?? 'ws://localhost:5640')
const admin = client.admin()
await admin.createTopics(['inventory.orders', 'inventory.shipments', 'inventory.refusals'], {
  partitions: 1,
  ifNotExists: true,
})
await admin.createTable('inventory.stock', { ifNotExists: true })
const stock = client.table('inventory.stock', { as: 'json' })

await placeOrders(Number(process.argv[2] ?? 3000))
await processOrders()
await report()
await client.close()

/** On the first run, places the orders and stocks enough for three quarters of them. */
async function placeOrders(count) {
  await client.transaction(async tx => {
    if (await tx.get(stock, products[0])) return
    for (const product of products) tx.put(stock, product, Math.floor(count / 4))
    for (let id = 0; id < count; id++)
      tx.send('inventory.orders', { key: products[id % products.length], value: { id } })
  })
}

async function processOrders() {
  const orders = await countOf('inventory.orders')
  const { offsets } = await admin.fetchOffsets('inventory')
  const done = offsets[0]?.offset ?? 0
  console.log(`${done} of ${orders} orders are already processed`)
  if (done === orders) return

  const consumer = client.consumer({
    groupId: 'inventory',
    // After a crash, the next run takes over at once instead of waiting for the session timeout.
    groupInstanceId: 'worker',
    topics: 'inventory.orders',
    autoOffsetReset: 'earliest',
    autoCommit: false,
  })
  for await (const order of consumer) {
    // The new stock, the output record and the input offset are one log entry.
    await client.transaction(async tx => {
      const left = (await tx.get(stock, order.key))?.value ?? 0
      if (left > 0) tx.put(stock, order.key, left - 1)
      tx.send(left > 0 ? 'inventory.shipments' : 'inventory.refusals', order)
      tx.commit(order)
    })
    const processed = order.offset + 1
    if (processed % Math.ceil(orders / 10) === 0) console.log(`processed ${processed}`)
    if (processed === orders) break
  }
}

async function report() {
  const shipped = await countOf('inventory.shipments')
  const refused = await countOf('inventory.refusals')
  console.log(`${shipped} shipped, ${refused} refused`)
  for await (const { key, value } of stock.list()) console.log(`${key}: ${String(value)} left`)
}

async function countOf(topic) {
  const [{ offset }] = await admin.listOffsets(topic, 'end')
  return offset
}
