// Runs the Durable Streams protocol's own Node server on files, and prints its URL.

import { DurableStreamTestServer, FileBackedStreamStore } from '@durable-streams/server'

// It logs each slow append, which would cost it time.
console.info = () => {}

const [dataDir = ''] = process.argv.slice(2)
const server = new DurableStreamTestServer({ host: '127.0.0.1', port: 0 })
// With its default of 100, concurrent appends to more streams close each other's files, and fail with 404.
Object.assign(server, { store: new FileBackedStreamStore({ dataDir, maxFileHandles: 2000 }) })
process.stdout.write(`listening ${await server.start()}\n`)
