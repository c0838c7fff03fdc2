// Prints how long each operation blocks the event loop, worst first.
// Usage: node dist/test/chaos/event-loop/measure.js [OPERATION …] [streams]

import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { nodeEnv, nodeFlags } from '../../../broker/cli/start/node-flags.ts'
import type { Frame } from '../../support/broker/gateway/raw-client.ts'
import { commands } from './commands.ts'
import { type Blocked, longestIteration, sampleMedian } from './loop-probe.ts'
import { type Load, streamLoads } from './stream-commands.ts'
import { ThreadClient } from './thread-client.ts'
import { largest, World } from './world.ts'

/** The state commit interval, plus time for the commit to start. */
const storedMs = 50

/** The longest event loop iteration: the median of the samples. */
export interface Measured extends Blocked {
  readonly name: string
  readonly bytes: number
}

export async function measure(
  world: World,
  client: ThreadClient,
  op: string,
): Promise<readonly Measured[]> {
  const found: Measured[] = []
  for (const { after, fields, refused, what } of commands[op] ?? []) {
    let bytes = 0
    const blocked = await sampleMedian(async () => {
      const send = client.call({ op, ...(await fields(world, client)) })
      let answer: Frame = {}
      const took = await longestIteration(async () => {
        const reply = await send()
        bytes = reply.bytes
        answer = reply.frame ?? {}
        // Include the commit that stores its changes.
        await sleep(storedMs)
        await world.stored()
      })
      const error = answer['error'] as
        | { readonly code: string; readonly message: string }
        | undefined
      await after?.(world, answer, client)
      if (error?.code !== refused && !(refused === 'any' && error !== undefined))
        throw new Error(`${op}: ${error?.code ?? 'ok'} ${error?.message ?? ''}`)
      return took
    })
    found.push({ name: what === undefined ? op : `${op}: ${what}`, ...blocked, bytes })
  }
  return found
}

/** Like {@link measure}, for work that is not one request. */
export function measureLoad(world: World, prepare: Load): Promise<Blocked> {
  return sampleMedian(async () => {
    const run = await prepare(world)
    return longestIteration(async () => {
      await run()
      await world.stored()
    })
  })
}

if (process.argv[1]?.endsWith('measure.js') === true) {
  // Use the same Node flags and environment as the CLI.
  if (!nodeFlags.every(flag => process.execArgv.includes(flag))) {
    const args = [...nodeFlags, ...process.execArgv, ...process.argv.slice(1)]
    const env = { ...nodeEnv, ...process.env }
    process.exit(spawnSync(process.execPath, args, { stdio: 'inherit', env }).status ?? 1)
  }
  const selected = process.argv.slice(2)
  const world = await World.make(largest)
  const client = await ThreadClient.connect(world.url)
  const idle = await longestIteration(() => sleep(1000))
  const found: Measured[] = [{ name: '(nothing)', ...idle, bytes: 0 }]
  for (const op of selected.length > 0 ? selected : Object.keys(commands))
    try {
      found.push(...(await measure(world, client, op)))
    } catch (error) {
      process.stdout.write(`${(error as Error).message}\n`)
    }
  for (const [name, load] of Object.entries(streamLoads)) {
    if (selected.length === 0 || selected.includes('streams'))
      found.push({ name, ...(await measureLoad(world, load)), bytes: 0 })
  }
  for (const { name, ms, bytes } of found.sort((a, b) => b.ms - a.ms))
    process.stdout.write(
      `${ms.toFixed(1).padStart(8)} ms ${String(bytes).padStart(9)} B  ${name}\n`,
    )
  await client.close()
  await world.close()
}
