// Runs Kafka clients and tools against a broker of this build, or against the server at `--bootstrap HOST:PORT`. Prints
// a line for each, and exits with 1 if one fails.
// Usage: node dist/test/compatibility/kafka/run.js TOOLS [NAME …], where TOOLS is a directory for setup.sh

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { run } from './process.ts'
import { programs } from './programs.ts'

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { bootstrap: { type: 'string' } },
})
const [folder, ...names] = positionals
const unknown = names.filter(name => !Object.hasOwn(programs, name))
if (folder === undefined || unknown.length > 0) {
  process.stderr.write(
    `usage: run.js TOOLS [--bootstrap HOST:PORT] [NAME …]\nnames: ${Object.keys(programs).join(', ')}\n`,
  )
  process.exit(2)
}
const tools = resolve(folder)
const setup = fileURLToPath(
  new URL('../../../../test/compatibility/kafka/setup.sh', import.meta.url),
)
const installed = await run([setup, tools], { timeoutMs: 600_000 })
if (installed.code !== 0) {
  process.stderr.write(`${installed.out}${installed.err}`)
  process.exit(1)
}
let failed = 0
if (values.bootstrap !== undefined) await runPrograms(values.bootstrap)
else {
  await withDirectory(async data => {
    const broker = await startBrokerProcess({ data, args: ['--log-level', 'warn'] })
    await runPrograms(new URL(broker.url).host)
    await broker.stop()
    process.stderr.write(broker.stderr())
  })
}
process.exit(failed === 0 ? 0 : 1)

async function runPrograms(bootstrap: string): Promise<void> {
  for (const name of names.length > 0 ? names : Object.keys(programs)) {
    const begun = performance.now()
    const seconds = (): string => ((performance.now() - begun) / 1000).toFixed(1)
    try {
      const facts = await programs[name]?.({ tools, bootstrap })
      process.stdout.write(`ok ${name}: ${facts} (${seconds()} s)\n`)
    } catch (error) {
      failed++
      process.stdout.write(`FAILED ${name} after ${seconds()} s: ${(error as Error).message}\n`)
    }
  }
}
