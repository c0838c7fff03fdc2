// Runs `logloom produce`, or kcat, with a file of lines as its standard input.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { range, textOf } from './data.ts'
import { type Endpoint, host, type Operation, type Task } from './operation.ts'

export function pipeOperation({ side, port, checkout }: Endpoint, task: Task): Operation {
  const { name, perCall, valueBytes, directory } = task
  const path = join(directory, 'lines.txt')
  writeFileSync(path, range(perCall, i => `${textOf(i, valueBytes)}\n`).join(''))
  const launcher = join(checkout, 'broker/cli/logloom.cjs')
  const [program, args] =
    side === 'kcat'
      ? ['kcat', ['-P', '-b', `${host}:${port}`, '-t', name]]
      : ['sh', [launcher, 'produce', name, '--url', `ws://${host}:${port}`]]
  const call = async (): Promise<void> => {
    const input = openSync(path, 'r')
    const child = spawn(program, args, { stdio: [input, 'ignore', 'pipe'] })
    closeSync(input)
    let stderr = ''
    child.stderr?.on('data', (chunk: Buffer) => {
      stderr += chunk.toString()
    })
    const [code] = await once(child, 'close')
    if (code !== 0) throw new Error(`${side} has exited with ${code}: ${stderr}`)
  }
  return { call, perCall }
}
