// Types the commands of docs/operate/mirror.md, with authentication and MinIO. Only addresses and ports are replaced.
//
// Areas: loglets/mirror, broker/start

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../../../harness/free-port.ts'
import { backendProgram } from '../../../../harness/installed.ts'
import { rootDirectory } from '../../../../repo/sources.ts'
import { startMinio } from '../../../../support/backends/minio-server.ts'
import { readAll, withClient } from '../../../../support/broker/cluster/storage-brokers.ts'
import { cliPath } from '../../../../support/broker-process.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'

/** Runs one line at a time, and keeps its exports. */
class Shell {
  readonly directory = temporaryDirectory()
  private readonly exports: string[] = []
  private readonly jobs: ((signal: NodeJS.Signals) => Promise<unknown>)[] = []

  /** A line that starts a broker returns once the broker is ready. @returns the output @throws if it fails */
  async run(line: string): Promise<string> {
    if (line.startsWith('export ')) this.exports.push(line)
    const logloom = `logloom() { exec '${process.execPath}' '${cliPath}' "$@"; }`
    const script = [logloom, ...this.exports, line.replace(/ &$/, '')].join('\n')
    const child = spawn('bash', ['-ec', script], { cwd: this.directory, detached: true })
    const [closed, stderr] = [once(child, 'close'), text(child.stderr)]
    const isBroker = line.startsWith('logloom start') && !line.includes('--dry-run')
    this.jobs.push(signal => {
      if ((child.exitCode ?? child.signalCode) === null)
        process.kill(-(child.pid as number), signal)
      return closed
    })
    const [output] = await (isBroker
      ? Promise.race([once(child.stdout, 'data'), closed])
      : Promise.all([text(child.stdout), closed]))
    if (child.exitCode) throw new Error(`${line}\n${output}\n${await stderr}`)
    return String(output)
  }

  async stopAll(signal: NodeJS.Signals): Promise<void> {
    await Promise.all(this.jobs.splice(0).map(stop => stop(signal)))
  }
}

/** The lines of each section's `sh` blocks, by its title. */
function parseGuide(guide: string): Map<string, readonly string[]> {
  const sections = guide.split('\n## ').map(section => {
    const blocks = [...section.matchAll(/```sh\n(.*?)\n *```/gs)]
    return [
      section.split('\n')[0] ?? '',
      blocks.flatMap(([, block = '']) => block.split('\n').map(line => line.trim())),
    ] as const
  })
  return new Map(sections.filter(([, lines]) => lines.length > 0))
}

it('the guide keeps records and tokens, and the lost machine stays fenced', async () => {
  const program = backendProgram('minio')
  if ('skip' in program) throw new Error(program.skip)
  const minio = await startMinio(program.path)
  onTestFinished(() => minio.close())
  const [port, drillPort] = await freePorts(2)
  const broker = { url: `ws://127.0.0.1:${port}` }
  const guide = readFileSync(join(rootDirectory, 'docs/operate/mirror.md'), 'utf8')
    .replaceAll('5650', String(drillPort))
    .replace(
      /'?s3:\/\/standby\/([\w-]+)(?:\?(\S+)')?/g,
      (_, prefix: string, options?: string) =>
        `'s3://${minio.address(prefix)}${options === undefined ? '' : `&${options}`}'`,
    )
  const sections = parseGuide(guide)
  const shell = new Shell()
  onTestFinished(() => shell.stopAll('SIGKILL'))
  const type = async (title: string): Promise<void> => {
    for (const line of sections.get(title) ?? []) await shell.run(line)
    expect(sections.delete(title), title).toBe(true)
  }
  const path = (name: string): string => join(shell.directory, name)
  const tokens: string[] = []
  const writeAndMint = (value: string): Promise<void> =>
    withClient(
      broker,
      async client => {
        await client.producer().send('t', { value })
        const grant = {
          resource: 'topic',
          pattern: 'literal',
          name: 't',
          operations: ['read'],
        } as const
        tokens.push((await client.admin().mintToken({ grants: [grant], subject: 'ann' })).token)
      },
      readFileSync(path('secrets/admin.token'), 'utf8').trim(),
    )
  const { accessKeyId, secretAccessKey } = minio.credentials
  await shell.run(
    `export AWS_ACCESS_KEY_ID=${accessKeyId} AWS_SECRET_ACCESS_KEY=${secretAccessKey}`,
  )
  await shell.run(`export LOGLOOM_URL=${broker.url}`)
  writeFileSync(path('logloom.json'), JSON.stringify({ authentication: 'required', port }))

  await shell.run('logloom start --data logloom-data')
  await type('Save the secrets')
  await writeAndMint('primary')
  await type('Start a mirror')
  await type('Requests and cost')
  await type('Rehearse')
  await shell.stopAll('SIGKILL')
  renameSync(path('logloom-data'), path('lost'))
  await type('Promote')
  await writeAndMint('promoted')
  await shell.stopAll('SIGTERM')
  await type('Return to local disks')
  await type('Retire the old prefix')
  await type('History')
  await type('Checks and repair')
  await type('Outages')
  expect([...sections.keys()]).toEqual([])
  for (const token of tokens) expect(await readAll(broker, token)).toEqual(['primary', 'promoted'])
  await expect(shell.run('logloom start --data lost --port 0')).rejects.toThrow('was promoted')

  await shell.stopAll('SIGKILL')
  await shell.run(
    `logloom start --storage 's3://${minio.address('orders-2')}' --promote --data cache-2`,
  )
  expect(await readAll(broker, tokens[0])).toEqual(['primary', 'promoted'])
})
