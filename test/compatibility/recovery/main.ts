// Runs each client against each event, and prints the cells that fail. See docs/internals/contributing/tests.md.
//
//   main.js [--events REGEXP] [--clients REGEXP] [--checkout DIR] [--jobs N] [--logs DIR] [--verbose]
//
// An event is selected by its name and number of nodes, such as `power-cut/3`.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { inspect, parseArgs } from 'node:util'
import { rootDirectory } from '../../repo/sources.ts'
import { ensureCliBundle } from '../../support/broker/cli/one-file.ts'
import { buildOlderSdk } from './clients/older-sdk.ts'
import { clients } from './clients.ts'
import { type Build, loadSdk } from './deployment.ts'
import { events } from './events.ts'
import { type Cell, currentCell, runEvent } from './run-event.ts'
import type { RecoveryEvent } from './types.ts'

const { values: options } = parseArgs({
  options: {
    events: { type: 'string', default: '' },
    clients: { type: 'string', default: '' },
    checkout: { type: 'string', default: rootDirectory },
    jobs: { type: 'string', default: '1' },
    logs: { type: 'string' },
    verbose: { type: 'boolean', default: false },
  },
})

// The bundle of this checkout starts three times as fast as its modules.
const isOwnBuild = options.checkout === rootDirectory
if (isOwnBuild) await ensureCliBundle()
const build: Build = {
  cli:
    (isOwnBuild && process.env['LOGLOOM_TEST_CLI']) ||
    resolve(options.checkout, 'broker/cli/logloom.cjs'),
  sdk: await loadSdk(options.checkout),
}
const selected = clients.filter(({ name }) => new RegExp(options.clients).test(name))
const queue = events
  .flatMap(event => event.sizes.map(size => ({ event, size })))
  .filter(({ event, size }) => new RegExp(options.events).test(`${event.name}/${size}`))
if (selected.length === 0 || queue.length === 0)
  throw new Error('no client or no event is selected')

if (selected.some(({ kind }) => kind === 'older SDK')) buildOlderSdk()

process.removeAllListeners('warning').on('warning', (warning: NodeJS.ErrnoException) => {
  currentCell.getStore()?.warnings.push(warning.code ?? warning.name)
})
process.on('unhandledRejection', error => {
  const cell = currentCell.getStore()
  if (cell === undefined) throw error
  cell.failure ??= { step: 'an unhandled rejection', error }
})

const totals = { passed: 0, failed: 0 }
await Promise.all(
  Array.from({ length: Number(options.jobs) }, async () => {
    for (let next = queue.shift(); next; next = queue.shift()) await run(next.event, next.size)
  }),
)
console.log(`${totals.passed} cells passed, ${totals.failed} failed`)
// A client that has failed may still be retrying.
process.exit(totals.failed === 0 ? 0 : 1)

async function run(event: RecoveryEvent, size: number): Promise<void> {
  const [title, startedAt] = [`${event.name}/${size}`, performance.now()]
  try {
    const { cells, brokerLogs } = await runEvent(build, event, size, selected)
    const seconds = Math.round((performance.now() - startedAt) / 1000)
    console.log(`${title}: ${cells.length} clients in ${seconds} s`)
    for (const cell of cells) report(title, cell)
    if (options.logs !== undefined) {
      mkdirSync(options.logs, { recursive: true })
      writeFileSync(join(options.logs, `${event.name}-${size}.log`), brokerLogs)
    }
  } catch (error) {
    totals.failed++
    console.log(`FAIL ${title}: ${inspect(error)}`)
  }
}

function report(title: string, { client, failure, observations, warnings }: Cell): void {
  const line = `${title} ${client.name} [${[...new Set([...observations, ...warnings])].join(', ')}]`
  totals[failure === undefined ? 'passed' : 'failed']++
  if (failure !== undefined)
    console.log(`FAIL ${line} in ${failure.step}: ${describe(failure.error)}`)
  else if (options.verbose) console.log(`  ok ${line}`)
}

/** One line, with the error's code and the client's line that threw it. */
function describe(error: unknown): string {
  if (!(error instanceof Error)) return inspect(error)
  const { code = error.name, message, stack = '' } = error as NodeJS.ErrnoException
  const [, location = ''] = /recovery\/(\w+\/[^)\n]+)/.exec(stack) ?? []
  return `${code} ${message.replace(/\s+/g, ' ')} ${location}`
}
