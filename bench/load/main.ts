// The load generator process. It connects to its targets, and then executes commands.ts.
// Usage: node main.js JSON (Target[])

import { Commands } from './commands.ts'
import type { Driver } from './drivers/driver.ts'
import type { Target } from './load.ts'
import { serveCalls } from './remote-calls.ts'

const targets = JSON.parse(process.argv[2] ?? '') as readonly Target[]
await serveCalls(new Commands(await Promise.all(targets.map(connectDriver))))

/** Loads only the library that the target needs. */
async function connectDriver(target: Target): Promise<Driver> {
  if (target.driver === 'sdk') return (await import('./drivers/sdk.ts')).sdkDriver(target)
  if (target.driver === 'frames') return (await import('./drivers/frames.ts')).framesDriver(target)
  if (target.driver === 'kafka') return (await import('./drivers/kafka.ts')).kafkaDriver(target.url)
  if (target.driver === 'subscriptions')
    return (await import('./drivers/subscriptions.ts')).subscriptionsDriver(target.url)
  if (target.driver === 'event-stream')
    return (await import('./drivers/http.ts')).eventStreamDriver(target.url)
  if (target.driver === 'pages') return (await import('./drivers/http.ts')).pagesDriver(target.url)
  if (target.driver === 'jobs')
    return (await import('./drivers/jobs.ts')).jobsDriver(target.url, target.lockMs)
  return (await import('./drivers/nats-websocket.ts')).natsWebSocketDriver(target.url)
}
