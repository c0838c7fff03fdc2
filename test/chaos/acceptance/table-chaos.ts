// Runs table calls and transactions on three node processes under kill -9, pauses, network partitions and log switches.
// Porcupine must accept the history of the calls, and reject it with one stale read. The transactions must keep their
// invariants, and in the end each node's rows must equal the fold of the topic.
//
// Each phase lasts until enough calls of every kind have succeeded, so a slow machine checks as much as a fast one.
// Usage: node table-chaos.js [--seed 1] [--rounds 2] [--seconds 0]. A round injects each fault once; rounds continue
// until both limits are reached. Needs Go.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { type Client, connect } from '../../../client/index.ts'
import { Rng } from '../../simulation/world.ts'
import { cliPath } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { option } from './options.ts'
import { illegalGroups, withStaleRead } from './porcupine.ts'
import { callKinds, historyTable, TableHistory } from './table-history.ts'
import { TableTransactions, transactionKinds, transactionTables } from './table-transactions.ts'
import { outcomeOf, Tally } from './table-workload.ts'

const allFaults = ['kill', 'pause', 'partition', 'switch'] as const
type Fault = (typeof allFaults)[number]

export interface TableChaosOptions {
  readonly seed: number
  readonly rounds: number
  readonly seconds?: number
  readonly faults?: readonly Fault[]
  /** The build to start the nodes with. */
  readonly cli?: string
}

const specs = ['native', 'striped:3,servers=shared:native', 'striped:auto:native']
/** Successful calls of each kind before, during and after each fault. */
const phaseCalls = 5
const stallMs = 180_000
/** Shorter than a failover, so that some writes end with an unknown outcome. Other clients keep the defaults. */
const shortTimeouts = { deliveryTimeoutMs: 500, requestTimeoutMs: 500 }

/** @returns the counts, and the anomalies, of which there must be none */
export function tableChaos(options: TableChaosOptions): Promise<Tally> {
  return withDirectory(async directory => {
    const cli = options.cli ?? cliPath
    const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, { cli })
    try {
      return await new TableChaosRun(cluster, options).main()
    } finally {
      await cluster.close()
    }
  })
}

class TableChaosRun {
  private readonly cluster: ClusterOfProcesses
  private readonly options: TableChaosOptions
  /** Only for faults, so that a seed gives the same ones whatever the timing. */
  private readonly rng: Rng
  private readonly tally = new Tally()
  private readonly history: TableHistory
  private readonly transactions: TableTransactions
  /** Aborted with the first error of a background task. */
  private readonly failure = new AbortController()

  constructor(cluster: ClusterOfProcesses, options: TableChaosOptions) {
    this.cluster = cluster
    this.options = options
    this.rng = new Rng(options.seed)
    this.history = new TableHistory(this.tally, new Rng(this.rng.u32()))
    this.transactions = new TableTransactions(this.tally, new Rng(this.rng.u32()))
  }

  async main(): Promise<Tally> {
    const { cluster, tally, transactions, history } = this
    const { rounds, seconds = 0, faults = allFaults } = this.options
    const deadline = performance.now() + seconds * 1000
    const client = await connect(cluster.urls)
    const stop = new AbortController()
    try {
      await this.retried(() => client.admin().createTable(historyTable, { ifNotExists: true }))
      await transactions.setUp(client)
      void this.inBackground(transactions.watch(client, stop.signal))
      for (let round = 0; round < rounds || performance.now() < deadline; round++)
        for (const fault of faults) await this.underLoad(fault)
      await this.until(() => transactions.haveWatchersCaughtUp(client))
      await transactions.checkLedger(client)
      for (const url of cluster.urls) await this.checkFold(url)
    } finally {
      stop.abort()
      await client.close()
    }
    const illegal = await illegalGroups(history.calls)
    const calls = history.calls.filter(call => call.group === illegal[0])
    tally.check(illegal.length === 0, 'not linearizable', calls)
    const planted = withStaleRead(history.calls)
    tally.check((await illegalGroups(planted)).length > 0, 'stale read accepted', planted)
    return tally
  }

  /** Injects one fault. The clients are new each time, because they do not return to a node after a failover. */
  private async underLoad(fault: Fault): Promise<void> {
    const { cluster, history, transactions } = this
    const node = this.rng.int(cluster.urls.length)
    const url = cluster.urls[node] as string
    const regular = await Promise.all(cluster.urls.map(each => connect(each)))
    const hurried = await Promise.all(cluster.urls.map(each => connect(each, shortTimeouts)))
    const pinned = await connect(url, { brokerTimeoutMs: stallMs })
    const stop = new AbortController()
    const repeat = async (step: () => Promise<void>): Promise<void> => {
      while (!stop.signal.aborted) await step()
    }
    const tasks = [
      ...[...regular, ...hurried].map(client => repeat(() => history.step(client))),
      ...[...regular, ...regular].map(client => repeat(() => transactions.step(client))),
    ].map(task => this.inBackground(task))
    const progress = (phase: string): Promise<void> =>
      this.progress(`${phase} the ${fault} of ${url}`, [...regular, ...hurried])
    try {
      await progress('before')
      const heal = await this.inject(fault, node, pinned)
      try {
        await progress('during')
        // A node that is paused or cut off has missed acknowledged writes by now, and must not answer from its state.
        tasks.push(this.inBackground(history.list(pinned)))
        await progress('during')
      } finally {
        await heal()
      }
      await progress('after')
      this.tally.count(`fault: ${fault}`)
      stop.abort()
      await Promise.all(tasks)
    } finally {
      stop.abort()
      await Promise.all([...regular, ...hurried, pinned].map(client => client.close()))
    }
    for (const [i, name] of cluster.names.entries())
      if (await cluster.hasEnded(i)) throw new Error(`${name} exited unexpectedly`)
    // A segment that was opened during the fault has two replicas, and would not survive the next one.
    await this.until(() => cluster.isHealthy())
  }

  /** @returns the function that ends the fault */
  private async inject(fault: Fault, node: number, client: Client): Promise<() => unknown> {
    const { cluster } = this
    if (fault === 'pause') return cluster.pause(node)
    if (fault === 'kill') {
      await cluster.kill(node)
      return () => cluster.startNode(node)
    }
    if (fault === 'switch') {
      const spec = this.rng.pick(specs)
      await this.retried(() => client.admin().switchLog(spec))
      return () => {}
    }
    for (const other of cluster.names.keys()) {
      cluster.cut(node, other)
      cluster.cut(other, node)
    }
    return () => cluster.mend()
  }

  /** Waits for calls of each kind to succeed. @throws with the state of the clients and nodes if they do not */
  private async progress(phase: string, clients: readonly Client[]): Promise<void> {
    const { tally, cluster } = this
    const before = { ...tally.counts }
    const missing = (): string[] =>
      [...callKinds, ...transactionKinds].filter(
        kind => tally.of(kind) < (before[kind] ?? 0) + phaseCalls,
      )
    try {
      await this.until(() => missing().length === 0)
    } catch (cause) {
      this.failure.signal.throwIfAborted()
      const statuses = clients.map(client => JSON.stringify(client.currentStatus))
      const logs = cluster.urls.map((url, i) => `${url}: ${cluster.stderr(i).slice(-2000)}`)
      const lines = [`too few of ${missing().join(', ')} ${phase}`, ...statuses, ...logs]
      throw new Error(lines.join('\n'), { cause })
    }
  }

  private async checkFold(url: string): Promise<void> {
    const client = await connect(url)
    try {
      for (const table of [historyTable, ...transactionTables]) {
        const fold = new Map<string | null, unknown>()
        for await (const record of client.read(table, { from: 'beginning', until: 'end' }))
          if (record.value === null) fold.delete(record.key)
          else fold.set(record.key, [record.value, record.offset])
        const rows = new Map<string | null, unknown>()
        for await (const row of client.table(table).list())
          rows.set(row.key, [row.value, row.revision])
        const evidence = { url, table, rows: [...rows], fold: [...fold] }
        this.tally.check(isDeepStrictEqual(rows, fold), 'rows differ from the topic', evidence)
      }
    } finally {
      await client.close()
    }
  }

  private inBackground(task: Promise<void>): Promise<void> {
    return task.catch(error => this.failure.abort(error))
  }

  private async until(holds: () => boolean | Promise<boolean>): Promise<void> {
    await until(() => {
      this.failure.signal.throwIfAborted()
      return holds()
    }, stallMs)
  }

  /** Retries an admin call while it fails because of a fault. */
  private retried(call: () => Promise<unknown>): Promise<void> {
    return this.until(async () => {
      try {
        await call()
        return true
      } catch (error) {
        this.tally.count(`${outcomeOf(error)} admin calls`)
        return false
      }
    })
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const { counts, anomalies } = await tableChaos({
    seed: option('seed', 1),
    rounds: option('rounds', 2),
    seconds: option('seconds', 0),
  })
  console.log(JSON.stringify({ counts, anomalies }, undefined, 1))
  process.exitCode = Object.keys(anomalies).length === 0 ? 0 : 1
}
