// Takes clients through one occurrence of an event (types.ts). A client that fails does not stop the others.

import { AsyncLocalStorage } from 'node:async_hooks'
import { withDirectory } from '../../support/temp-directory.ts'
import { type Build, Deployment } from './deployment.ts'
import { checkDocumented } from './guarantees.ts'
import type { ClientContext, RecoveryClient, RecoveryEvent, RunningClient } from './types.ts'

/** The result of one client in one event. */
export interface Cell {
  readonly client: RecoveryClient
  readonly observations: Set<string>
  readonly warnings: string[]
  failure?: { readonly step: string; readonly error: unknown }
}

export interface EventResult {
  readonly cells: readonly Cell[]
  readonly brokerLogs: string
}

interface RunningCell extends Cell {
  readonly cleanups: (() => unknown)[]
  running?: RunningClient
  isRecovered?: boolean
}

/** Attributes process warnings and unhandled rejections to the client that caused them. */
export const currentCell = new AsyncLocalStorage<Cell>()

/** Only detects hangs. */
const stepTimeoutMs = 150_000

/** @throws if the event itself fails */
export function runEvent(
  build: Build,
  event: RecoveryEvent,
  size: number,
  clients: readonly RecoveryClient[],
): Promise<EventResult> {
  return withDirectory(async directory => {
    const deployment = await Deployment.create(build, directory, size)
    const cells: RunningCell[] = clients
      .filter(client => client.appliesTo?.(event) ?? true)
      .map(client => ({ client, observations: new Set(), warnings: [], cleanups: [] }))
    try {
      await runSteps(deployment, event, cells)
      return { cells, brokerLogs: deployment.logs }
    } finally {
      await Promise.all(cells.map(cleanUp))
      await deployment.close()
    }
  })
}

async function runSteps(
  deployment: Deployment,
  event: RecoveryEvent,
  cells: readonly RunningCell[],
): Promise<void> {
  const runEach = async (step: string, work: (cell: RunningCell) => unknown): Promise<void> => {
    const passing = cells.filter(cell => cell.failure === undefined)
    const first = step === 'resume' ? [] : passing.filter(({ client }) => client.goesFirst?.(event))
    const runCell = (cell: RunningCell): Promise<void> => runStep(cell, step, () => work(cell))
    for (const cell of first) await runCell(cell)
    await Promise.all(passing.filter(cell => !first.includes(cell)).map(runCell))
  }
  const runAll = (step: keyof RunningClient): Promise<void> =>
    runEach(step, cell => cell.running?.[step]?.())
  const start = async (cell: RunningCell): Promise<void> => {
    cell.running = await cell.client.start(createContext(deployment, event, cell))
  }
  await deployment.start(event.flags?.(deployment))
  await runEach('start', start)
  const run = await event.prepare(deployment)
  await runAll('advance')
  const interrupted = event.isGraceful === true ? [] : deployment.proxies
  for (const proxy of interrupted) proxy.dropResponses()
  await runAll('interrupt')
  // These round trips let the broker apply most of the requests in flight. Either outcome is valid.
  const producer = (await deployment.inspector()).producer()
  for (let i = 0; i < 3; i++) await producer.send('barrier', { value: i })
  for (const proxy of interrupted) proxy.cut()
  await withTimeout(run)
  for (const cell of cells) cell.isRecovered = true
  await runAll('overtake')
  await deployment.admitClients()
  await runAll('resume')
  await runEach('the manual', ({ client: { kind }, warnings, observations }) =>
    checkDocumented({ event, kind, warnings }, observations),
  )
}

function createContext(
  deployment: Deployment,
  event: RecoveryEvent,
  cell: RunningCell,
): ClientContext {
  return {
    event,
    deployment,
    name: cell.client.name,
    kind: cell.client.kind,
    instance: 'running',
    isRecovered: () => cell.isRecovered === true,
    sdk: deployment.build.sdk,
    urls: deployment.nodes.map(node => node.proxy.url),
    warnings: cell.warnings,
    directUrl: () => deployment.directUrl,
    inspector: () => currentCell.exit(() => deployment.inspector()),
    observe: observation => void cell.observations.add(observation),
    defer: cleanup => void cell.cleanups.push(cleanup),
  }
}

async function cleanUp(cell: RunningCell): Promise<void> {
  for (const cleanup of cell.cleanups.toReversed()) await runStep(cell, 'close', cleanup)
}

async function runStep(cell: Cell, step: string, work: () => unknown): Promise<void> {
  try {
    await currentCell.run(cell, () => withTimeout(work))
  } catch (error) {
    cell.failure ??= { step, error }
  }
}

async function withTimeout(work: () => unknown): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise((_, reject) => {
    timer = setTimeout(reject, stepTimeoutMs, new Error(`no result within ${stepTimeoutMs} ms`))
  })
  try {
    await Promise.race([work(), timeout])
  } finally {
    clearTimeout(timer)
  }
}
