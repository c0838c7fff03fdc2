// An auction as a replicated object. Three bidders race, each with its own connection and replica.

import { connect } from 'logloom/client'
import { Replica } from './replica.js'

const initial = { bids: 0, price: 0, leader: null }

/** Of two equal bids, the one that is earlier in the log wins. */
function reduce(auction, { bidder, price }) {
  const bids = auction.bids + 1
  return price > auction.price ? { bids, price, leader: bidder } : { ...auction, bids }
}

async function join(bidder) {
  const client = await connect(process.env.LOGLOOM_URL ?? 'ws://localhost:5640')
  const auction = await Replica.open(client, 'auction', initial, reduce)
  console.log(`${bidder} starts at offset ${auction.offset}`)
  return { bidder, client, auction }
}

async function bid({ bidder, auction }) {
  for (let round = 0; round < 10; round++) {
    const { price } = await auction.read()
    await auction.submit({ bidder, price: price + 1 })
  }
}

const bidders = await Promise.all(['ann', 'bob', 'cleo'].map(join))
await Promise.all(bidders.map(bid))
for (const { bidder, client, auction } of bidders) {
  console.log(`${bidder} sees ${JSON.stringify(await auction.read())}`)
  await auction.checkpoint()
  await client.close()
}
