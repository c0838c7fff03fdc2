// SIGHUP reloads certificates and never kills a node.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import {
  launcherPath,
  type RunningCommand,
  start,
  startBroker,
} from '../../../support/broker/cli/cli-process.ts'
import { TestCa, writeCertificate } from '../../../support/broker/core/security/certificates.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

const hasNoEffect = 'ignoring SIGHUP'

/** True if the process has a handler for SIGHUP (signal 1). */
function catchesHangup(pid = 0): boolean {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return (BigInt(`0x${/SigCgt:\s*(\w+)/.exec(status)?.[1] ?? '0'}`) & 1n) === 1n
}

/** Starts a node whose cluster has no quorum. */
async function waitingNode(
  args: (node: string, directory: string) => readonly string[],
  scheme = 'ws',
): Promise<RunningCommand> {
  const directory = temporaryDirectory()
  const secret = join(directory, 'secret')
  writeFileSync(secret, 'a secret that the tests share', { mode: 0o600 })
  const ports = [await freePort(), await freePort(), await freePort()]
  const peers = ports.map((port, i) => `n${i + 1}=${scheme}://127.0.0.1:${port}`).join()
  const cluster = ['--node', 'n1', '--peers', peers, '--cluster-secret-file', secret]
  const own = ['--data', join(directory, 'data'), '--port', '0', ...args('n1', directory)]
  const node = start(['start', ...cluster, ...own])
  await node.until((_, stderr) => stderr.includes('waiting for a cluster quorum'))
  return node
}

it('a broker without certificates logs the signal and keeps running', async () => {
  const broker = await startBroker()
  process.kill(broker.pid, 'SIGHUP')
  await broker.until((_, stderr) => stderr.includes(hasNoEffect))
  expect((await broker.stop()).code).toBe(0)
})

it('a broker survives the signal at any point during startup', async () => {
  const args = [launcherPath, 'start', '--loglet', 'memory', '--port', '0']
  const broker = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(broker, 'exit')
  onTestFinished(() => void broker.kill('SIGKILL'))
  let output = ''
  for (const stream of [broker.stdout, broker.stderr])
    stream.on('data', (text: Buffer) => {
      output += text.toString()
    })
  // Signal continuously once the handler is installed.
  await until(() => catchesHangup(broker.pid))
  const sending = setInterval(() => broker.kill('SIGHUP'), 5)
  await until(() => output.includes('ready') || broker.exitCode !== null).finally(() =>
    clearInterval(sending),
  )
  await until(() => output.includes(hasNoEffect))
  broker.kill('SIGTERM')
  expect(await ended).toEqual([0, null])
})

it('a node keeps waiting for its cluster', async () => {
  const node = await waitingNode(() => [])
  process.kill(node.pid, 'SIGHUP')
  await node.until((_, stderr) => stderr.includes(hasNoEffect))
  process.kill(node.pid, 'SIGTERM')
  expect((await node.exited).code).toBe(0)
})

it('a waiting node names its expired certificate and reloads a new one immediately', async () => {
  const authority = new TestCa()
  const issue = (directory: string, notAfter: Date) =>
    writeCertificate(directory, 'node', authority.issue({ names: ['n1'], notAfter }))
  let renew = (): void => {}
  const node = await waitingNode((_, directory) => {
    const { certFile, keyFile } = issue(directory, new Date(Date.now() - 60_000))
    const { certFile: ca } = writeCertificate(directory, 'ca', { cert: authority.cert, key: '' })
    renew = () => issue(directory, new Date(Date.now() + 1e9))
    const tls = ['--peer-tls-cert-file', certFile, '--peer-tls-key-file', keyFile]
    return [...tls, '--peer-tls-ca-file', ca, '--tls-reload-interval-ms', '600000']
  }, 'wss')
  expect(node.stderr()).toMatch(/peerTlsCertFile: \S+node\.crt contains a certificate that expired/)
  renew()
  process.kill(node.pid, 'SIGHUP')
  await node.until((_, stderr) => stderr.includes('loaded a new certificate'))
  process.kill(node.pid, 'SIGTERM')
  expect((await node.exited).code).toBe(0)
})
