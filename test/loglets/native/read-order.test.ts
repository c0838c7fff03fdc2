import { expect, it } from 'vitest'
import { ReadOrder, SuspectedNodes } from '../../../loglets/native/read-order.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'

const members = ['a1', 'b1', 'c1', 'a2', 'b2', 'c2'].map(node => ({
  node,
  rack: node[0] as string,
}))
const placement = {
  sequencer: { node: 'a1', incarnation: 'i' },
  servers: ['a1', 'b1', 'c1'].map(node => ({ node, store: node })),
  stripeUnit: 1,
}

it.each(['a', 'b', 'c'])(
  'a node in rack %s reads from the replica there, until that fails',
  rack => {
    const order = new ReadOrder(placement, `${rack}2`, new SuspectedNodes(nodeClock, () => members))
    const [first] = order.servers
    expect(first?.node).toBe(`${rack}1`)
    if (first !== undefined) order.onFailure(first, new Error('timed out'))
    expect(order.servers.at(-1)).toBe(first)
  },
)
