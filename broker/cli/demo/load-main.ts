// The entry point of the demo's load process. load-process.ts is the other end of its IPC channel.

import { OrderLoad } from './order-load.ts'

// The channel also closes when the demo is killed, so this process never outlives it.
process.on('disconnect', () => process.exit())
const load = new OrderLoad(process.argv[2] ?? '')
await load.start()
process.on('message', () => void load.verify().then(report => process.send?.(report)))
process.send?.('started')
