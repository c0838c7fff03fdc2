// Runs the examples that use tables, as their READMEs describe.
//
// Areas: client/table

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { useMemoryBroker } from '../client/memory-broker.ts'
import { rootDirectory } from '../repo/sources.ts'
import { range, valuesIn } from '../support/client/table/setup.ts'

const { broker, client } = useMemoryBroker()
const options = (): { cwd: string; env: NodeJS.ProcessEnv } => ({
  cwd: rootDirectory,
  env: { ...process.env, LOGLOOM_URL: broker().url },
})

async function run(...args: string[]): Promise<string[]> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, options())
  expect(stderr).toBe('')
  return stdout.trim().split('\n')
}

it('examples/inventory handles each order once, although it is killed', async () => {
  const args = ['examples/inventory/inventory.js', '120']
  const child = spawn(process.execPath, args, {
    ...options(),
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  createInterface(child.stdout).on('line', line => {
    if (line.startsWith('processed')) child.kill('SIGKILL')
  })
  expect(await once(child, 'close')).toEqual([null, 'SIGKILL'])

  const lines = await run(...args)
  expect(lines[0]).toMatch(/^[1-9]\d+ of 120 orders/)
  expect(lines.slice(-4)).toEqual([
    '90 shipped, 30 refused',
    'milk: 0 left',
    'rice: 0 left',
    'tea: 0 left',
  ])
  const one = await client()
  const handled = [
    await valuesIn(one, 'inventory.shipments'),
    await valuesIn(one, 'inventory.refusals'),
  ]
  expect(handled.flat()).toEqual(range(120).map(id => JSON.stringify({ id })))
})

it('examples/replicated-object converges, and resumes from its checkpoint', async () => {
  for (const offset of [0, 30]) {
    const lines = await run('examples/replicated-object/auction.js')
    const [starts, states] = [lines.slice(0, 3), lines.slice(3)].map(
      part => new Set(part.map(line => line.replace(/^\w+ /, ''))),
    )
    expect(starts).toEqual(new Set([`starts at offset ${offset}`]))
    expect([...(states ?? [])]).toEqual([expect.stringContaining(`"bids":${offset + 30},`)])
  }
})
