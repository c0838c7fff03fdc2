// Times one round of a row on one side: a load in the side's client, a restart of its server, or an idle period.

import { setTimeout as sleep } from 'node:timers/promises'
import { threadTimesOf } from '../../test/harness/process-usage.ts'
import type { BenchContext } from '../context.ts'
import { sum } from '../stats.ts'
import type { Round } from './result.ts'
import { type Input, idleRow, type Row } from './rows.ts'
import type { Side } from './sides.ts'

export interface Trial {
  round(seconds: number): Promise<Round>
  /** @throws if the server has not stored what it has acknowledged */
  finish(): Promise<void>
}

/** With the default parameters, the rounds of two sides then end about 20 s after the start. */
export const idleRoundScale = 4

/** Creates and fills what the row needs. */
export async function prepareTrial(
  side: Side,
  row: Row,
  input: Input,
  context: BenchContext,
): Promise<Trial> {
  const { load, callers = 1, partitions = 1 } = row
  const directory = context.directory('client')
  await side.client.call('prepare', load, { ...input, callers, partitions, directory })
  const finish = (): Promise<void> => side.client.call('finish')
  if (load !== 'reconnect') return { round: seconds => timeLoad(side, seconds), finish }
  if (row.name !== idleRow) return { round: () => timeRestart(side), finish }
  let restart: Promise<Round> | undefined
  const round = async (seconds: number): Promise<Round> => {
    await (restart ??= timeRestart(side))
    return timeIdle(side, idleRoundScale * seconds)
  }
  return { round, finish }
}

async function timeLoad({ server, client }: Side, seconds: number): Promise<Round> {
  await client.call('beforeRound')
  const before = threadTimesOf(server.pid)
  const round = await client.call('round', seconds)
  return {
    perSecond: round.operations / round.seconds,
    serverUs: cpuUsSince(before, server.pid) / round.operations,
    clientUs: (round.cpuMs * 1000) / round.operations,
  }
}

async function timeRestart({ name, server, client }: Side): Promise<Round> {
  await client.call('beforeRound')
  const start = await server.stop?.()
  if (start === undefined) throw new Error(`the server of ${name} cannot restart`)
  const startedAt = performance.now()
  await start()
  const { cpuMs } = await client.call('round', 0)
  return {
    perSecond: 1000 / (performance.now() - startedAt),
    serverUs: cpuUsSince(new Map(), server.pid),
    clientUs: cpuMs * 1000,
  }
}

/** Only the server counts: the benchmark's own timer would be much of an idle client's time. */
async function timeIdle({ server }: Side, seconds: number): Promise<Round> {
  const [before, startedAt] = [threadTimesOf(server.pid), performance.now()]
  await sleep(seconds * 1000)
  const idleSeconds = (performance.now() - startedAt) / 1000
  return { perSecond: 1, serverUs: cpuUsSince(before, server.pid) / idleSeconds, clientUs: 0 }
}

function cpuUsSince(before: ReadonlyMap<string, number>, pid: number): number {
  return 1000 * sum([...threadTimesOf(pid)].map(([id, ms]) => ms - (before.get(id) ?? 0)))
}
