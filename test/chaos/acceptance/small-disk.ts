// Brokers on a small tmpfs (needs root), which end with the current test.

import { execFileSync } from 'node:child_process'
import { onTestFinished } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

export type Target = Pick<RunningBroker, 'url'>

export function mountDisk(mib: number): string {
  const path = temporaryDirectory()
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mib}m,mode=750`, 'tmpfs', path])
  onTestFinished(() => {
    execFileSync('umount', ['-l', path])
  })
  return path
}

export async function start(options: StartBrokerOptions): Promise<RunningBroker> {
  const running = await startBroker({ port: 0, ...options })
  onTestFinished(() => running.close())
  return running
}

export async function statusOf({ url }: Target, path: string, init?: RequestInit): Promise<number> {
  const response = await fetch(url.replace('ws', 'http') + path, init)
  await response.arrayBuffer()
  return response.status
}

export const post = (target: Target, topic: string, value: string): Promise<number> =>
  statusOf(target, `/topics/${topic}/records`, { method: 'POST', body: JSON.stringify({ value }) })
