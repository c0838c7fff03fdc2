// The load generator process. It connects to its targets, prints a line, and then executes commands.ts: one JSON array
// per line on stdin, and one response per line on stdout. Any error ends it. Usage: node main.js JSON (Target[])

import { createInterface } from 'node:readline'
import { Commands } from './commands.ts'
import type { Driver } from './drivers/driver.ts'
import type { Target } from './load.ts'

const targets = JSON.parse(process.argv[2] ?? '') as readonly Target[]
const commands = new Commands(await Promise.all(targets.map(connectDriver)))
process.stdout.write('ready\n')
for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line) as [keyof Commands, ...unknown[]]
  const result: unknown = await Reflect.apply(commands[name], commands, args)
  process.stdout.write(`${JSON.stringify({ result })}\n`)
}
process.exit()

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
    return (await import('./drivers/jobs.ts')).jobsDriver(target.url, target.hasIds, target.lockMs)
  if (target.driver === 'bullmq')
    return (await import('./drivers/bullmq.ts')).bullmqDriver(target.url)
  return (await import('./drivers/nats-websocket.ts')).natsWebSocketDriver(target.url)
}
