// Slow disks must not wait for each other, which takes a thread for each blocked fsync.
//
// Areas: broker/core/host, loglets/striped
// CI: timing

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { nodeEnv } from '../../../broker/cli/start/node-flags.ts'
import { connect } from '../../../client/index.ts'
import { launcherPath } from '../../support/broker/cli/cli-process.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { hasStrace, syncCalls } from '../../support/slow-disk.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

it.skipIf(!hasStrace)('syncs 16 directories at once, 12 of them added while it runs', async () => {
  const root = temporaryDirectory()
  const [trace, config] = [join(root, 'trace'), join(root, 'logloom.json')]
  const logDirs = Array.from({ length: 16 }, (_, i) => join(root, `disk-${i}`))
  writeFileSync(config, JSON.stringify({ logDirs: logDirs.slice(0, 4) }))
  const strace = ['strace', '-f', '-qq', '-y', '--seccomp-bpf', '-o', trace]
  const slowSyncs = ['-e', `trace=${syncCalls}`, '-e', `inject=${syncCalls}:delay_enter=100ms`]
  const broker = await startBrokerProcess({
    data: join(root, 'data'),
    wrapper: ['env', '-C', root, ...strace, ...slowSyncs],
  })
  const client = await connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.kill('SIGKILL')
  })
  await client.admin().createTopic({ topic: 't', partitions: 16 })
  writeFileSync(config, JSON.stringify({ logDirs }))
  process.kill(broker.pid, 'SIGHUP')
  const stripes = async () => (await client.admin().describeLog()).segments.at(-1)?.stripes
  await expect.poll(stripes, { timeout: 30_000 }).toBe(16)

  // Creating the stripes synced them too, so only what follows counts.
  const skipped = readFileSync(trace, 'utf8').length
  const producer = client.producer()
  const value = 'x'.repeat(64_000)
  const writeAndCount = async (): Promise<number> => {
    await Promise.all(Array.from({ length: 64 }, () => producer.send('t', { value })))
    return disksSyncingMax(readFileSync(trace, 'utf8').slice(skipped))
  }
  await expect.poll(writeAndCount, { timeout: 20_000 }).toBe(16)
})

it.skipIf(!existsSync('/proc/self/task'))(
  'has its threads even if a module is preloaded',
  async () => {
    const root = temporaryDirectory()
    const preload = join(root, 'preload.mjs')
    writeFileSync(preload, '')
    const env = {
      PATH: process.env['PATH'],
      NODE_OPTIONS: `--import ${preload}`,
      AWS_EC2_METADATA_DISABLED: 'true',
    }
    const child = spawn('sh', [launcherPath, 'start', '--loglet', 'memory', '--port', '0'], { env })
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child.stdout, 'data')
    const threads = readdirSync(`/proc/${child.pid}/task`)
    expect(threads.length).toBeGreaterThan(Number(nodeEnv.UV_THREADPOOL_SIZE))
  },
)

/** The most directories that were in a sync at once. strace marks a call that overlaps others as unfinished. */
function disksSyncingMax(trace: string): number {
  const diskByThread = new Map<string, string>()
  let max = 0
  for (const line of trace.split('\n')) {
    const [thread = ''] = line.split(' ')
    const disk = /\/(disk-\d+)\/loglets\//.exec(line)?.[1]
    if (disk !== undefined) diskByThread.set(thread, disk)
    max = Math.max(max, new Set(diskByThread.values()).size)
    if (!line.includes('<unfinished')) diskByThread.delete(thread)
  }
  return max
}
