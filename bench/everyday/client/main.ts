// A side's client process, so that sides share no heap and no compiled code. Usage: node main.js JSON (Endpoint)

import { serveCalls } from '../../load/remote-calls.ts'
import type { Endpoint, Loads } from './operation.ts'
import { Session } from './session.ts'

const endpoint = JSON.parse(process.argv[2] ?? '') as Endpoint
await serveCalls(new Session(endpoint.side, await importLoads(endpoint)))

/** Loads only the libraries that the side needs. */
async function importLoads({ side, port }: Endpoint): Promise<Loads> {
  if (side === 'redis') return (await import('./redis.ts')).redisLoads(port)
  if (side === 'floor') return (await import('./http.ts')).httpLoads(port)
  if (side === 'nats') return (await import('./nats.ts')).natsLoads(port)
  if (side.startsWith('bullmq')) return (await import('./bullmq.ts')).bullmqLoads(port)
  return (await import('./logloom.ts')).logloomLoads(endpoint)
}
