// Runs the short aging test once, with all planted leaks. It needs `npm run build:all`.
//
// Areas: broker/core/state, broker/core/maintenance

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { plantedLeaks } from '../mutations/aging-leaks.ts'
import { programWith } from '../mutations/plant.ts'

it('finds each planted leak', { timeout: 1_200_000 }, async () => {
  const directory = temporaryDirectory()
  const launcher = await programWith(plantedLeaks, 'dist/test/simulation/aging/run.js', directory)
  const child = spawn(process.execPath, [launcher, '--rounds', '2'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void child.kill())
  const [output] = await Promise.all([text(child.stdout), once(child, 'close')])
  for (const { name, quantity } of plantedLeaks) expect(output, name).toContain(`LEAK ${quantity}:`)
  expect(child.exitCode).toBe(1)
})
