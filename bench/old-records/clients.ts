// The clients of the scenario old-records behind one interface. Each runs in a process of its own, except that all Java
// consumers share one, so that all sides see the same compiled code.

import { partitionsOf, type Replay } from '../load/drivers/driver.ts'
import { startGenerator } from '../load/generator.ts'
import type { Target } from '../load/load.ts'
import type { Totals } from '../load/tally.ts'
import { type ClientName, groupMembers, type SideName } from './result.ts'
import type { Setup, Side } from './sides.ts'

export interface ReplayClient {
  /** Absent for a browser, which has several processes. */
  readonly pid?: number
  /** Opens new connections, and leaves them open. */
  replay(replay: Replay): Promise<Totals>
  /** Closes the connections of the last replay. */
  close(): Promise<unknown>
}

const drivers = { subscribe: 'subscriptions', sse: 'event-stream', pages: 'pages' } as const

export const isJava = (client: ClientName): boolean => client === 'java' || client === 'java-group'

export function runsOn(client: ClientName, side: SideName): boolean {
  return isJava(client) || (client === 'platformatic') === (side === 'kafka')
}

/** The client's process runs until the context ends. */
export async function startClient(
  name: ClientName,
  side: Side,
  setup: Setup,
): Promise<ReplayClient> {
  const { bootstrap, checkout } = side
  const [url = ''] = side.urls
  switch (name) {
    case 'java':
      return javaClient(1, side, setup)
    case 'java-group':
      return javaClient(groupMembers, side, setup)
    case 'platformatic':
      return nodeClient({ driver: 'kafka', url: bootstrap }, side, setup)
    case 'sdk':
      return nodeClient({ driver: 'sdk', url, checkout }, side, setup)
    case 'sdk-group':
      return nodeClient({ driver: 'sdk', url, checkout }, side, setup, { members: groupMembers })
    case 'sql':
      return nodeClient({ driver: 'sdk', url, checkout }, side, setup, 'sql')
    case 'browser':
      return (await import('./browser.ts')).startBrowser(setup.context, url, checkout)
    case 'subscribe':
    case 'sse':
    case 'pages':
      return nodeClient({ driver: drivers[name], url }, side, setup)
  }
}

/** The members are assigned ranges of partitions. */
function javaClient(size: number, { bootstrap, caFile }: Side, setup: Setup): ReplayClient {
  const client = setup.java()
  const call = client.callsTo(bootstrap)
  return {
    pid: client.pid,
    replay: replay => {
      const all = partitionsOf(replay)
      const ranges = Map.groupBy(all, (_, i) => Math.floor((i * size) / all.length))
      const { topic, records } = replay
      return call('replay', { topic, records, members: [...ranges.values()], caFile })
    },
    close: () => call('close', {}),
  }
}

async function nodeClient(
  target: Target,
  { caFile }: Side,
  { context }: Setup,
  via?: Replay['via'],
): Promise<ReplayClient> {
  const env = caFile === undefined ? {} : { NODE_EXTRA_CA_CERTS: caFile }
  // Without the benchmark's usual flags, as an application would run.
  const generator = await startGenerator([target], { flags: [], env })
  context.defer(() => generator.stop())
  return {
    pid: generator.pid,
    replay: replay => generator.call('replay', { ...replay, ...(via && { via }) }),
    close: () => generator.call('leave'),
  }
}
