// Runs three local processes with the flags of examples/kubernetes; only addresses and paths differ. They must form a
// cluster, pass the probes, and survive the loss of one node, or of all if they use a bucket.
//
// Areas: broker/start

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { roleArn, startFakeAws } from '../broker/core/backends/fake-aws.ts'
import { withAdmin } from '../broker/kafka/start-kafka-broker.ts'
import { freePort, freePorts } from '../harness/free-port.ts'
import { type RunningCommand, run, start } from '../support/broker/cli/cli-process.ts'
import { TestCa } from '../support/broker/core/security/certificates.ts'
import { startFakeS3 } from '../support/loglets/s3/fake-s3.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { type Manifest, manifestArguments, manifestEnv, manifestProbes } from './manifest.ts'

const nodes = [0, 1, 2]

it('a cluster started from the manifest passes its probes and survives the loss of a node', async () => {
  const directory = temporaryDirectory()
  const env = writeSecrets(directory)
  const ports = await freePorts(nodes.length)
  const peerPorts = await freePorts(nodes.length)
  const kafkaPorts = await freePorts(nodes.length)
  const forwarded = await Promise.all(kafkaPorts.map(port => startService([port])))
  const argumentsOf = (node: number): readonly string[] => [
    ...manifestArguments('logloom.yaml').map(each =>
      each
        .replace('$(POD_NAME).logloom-nodes.$(NAMESPACE).svc:5640', `localhost:${ports[node]}`)
        .replace('$(POD_NAME)', `logloom-${node}`)
        .replace('=9092', `=${kafkaPorts[node]}`)
        .replace('1909$(POD_INDEX)', `${forwarded[node]}`)
        .replace(
          /logloom-(\d)\.logloom-nodes:5740/g,
          (_, peer) => `127.0.0.1:${peerPorts[Number(peer)]}`,
        )
        .replace('0.0.0.0', '127.0.0.1')
        .replace('=/data/', `=${directory}/${node}/`)
        .replace('=/secrets/', `=${directory}/`),
    ),
    `--port=${ports[node]}`,
  ]
  const running = nodes.map(node => start(argumentsOf(node)))
  await Promise.all(running.map(each => each.until(stdout => stdout.includes('ready '))))

  for (const port of ports) await passProbes('logloom.yaml', port)

  const url = ports.map(port => `wss://localhost:${port}`).join(',')
  const logloom = (args: string, input = '') =>
    run([...args.split(' '), '--url', url], { env, input })
  expect(await logloom('health --wait 60')).toMatchObject({ code: 0 })
  expect(await logloom('topic create orders --partitions 3')).toMatchObject({ code: 0 })
  expect(await logloom('produce orders', 'one\ntwo\n')).toMatchObject({ code: 0 })
  // A segment that was created while a node was unresponsive has only two replicas, until it is replaced.
  expect(await logloom('health --wait 60')).toMatchObject({ code: 0 })
  expect(await kafkaPortsAt(ports[0], env)).toEqual(ports)
  expect(await kafkaPortsAt(forwarded[0], env)).toEqual(forwarded)
  running[0]?.child.kill('SIGKILL')
  expect(await logloom('produce orders', 'three\n')).toMatchObject({ code: 0 })
  const { stdout } = await logloom('consume orders -e')
  expect(stdout.trim().split('\n').sort()).toEqual(['one', 'three', 'two'])
})

it('brokers without volumes use their role, and keep all records when all pods are replaced', async () => {
  const directory = temporaryDirectory()
  const clientEnv = writeSecrets(directory)
  const [s3, aws] = [await startFakeS3(), await startFakeAws()]
  onTestFinished(async () => void (await Promise.all([s3.close(), aws.close()])))
  writeFileSync(join(directory, 'token'), aws.token)
  const endpoints: number[] = []
  const service = await startService(endpoints)

  const startPod = async (suffix: string): Promise<RunningCommand> => {
    const [port, peerPort] = [await freePort(), await freePort()]
    const env = manifestEnv('logloom-s3.yaml', {
      'metadata.name': `logloom-7d9c6b5f48-${suffix}`,
      'metadata.namespace': 'default',
      'status.podIP': '127.0.0.1',
    })
    const args = manifestArguments('logloom-s3.yaml').map(each =>
      each
        .replace(/\$\((\w+)\)/g, (reference, name: string) => env[name] ?? reference)
        .replace('my-bucket/logloom?', `logs/logloom?endpoint=${s3.endpoint}&`)
        .replace('logloom.default.svc:5640', `localhost:${service}`)
        .replace(':5740', `:${peerPort}`)
        .replace('0.0.0.0', '127.0.0.1')
        .replace('=/data/', `=${temporaryDirectory()}/`)
        .replace('=/secrets/', `=${directory}/`),
    )
    // EKS sets these two for the service account.
    const role = { AWS_ROLE_ARN: roleArn, AWS_WEB_IDENTITY_TOKEN_FILE: join(directory, 'token') }
    const local = { HOME: directory, AWS_ACCESS_KEY_ID: '', AWS_PROFILE: '' }
    const pod = start([...args, `--port=${port}`], {
      env: { ...env, ...role, ...local, AWS_ENDPOINT_URL_STS: aws.url },
    })
    await pod.until(stdout => stdout.includes('ready '))
    await passProbes('logloom-s3.yaml', port)
    endpoints.push(port)
    return pod
  }
  const logloom = (args: string, input = '') =>
    run([...args.split(' '), '--url', `wss://localhost:${service}`], { env: clientEnv, input })

  const pods = await Promise.all(['aaaaa', 'bbbbb', 'ccccc'].map(startPod))
  expect(aws.issued).toBeGreaterThanOrEqual(pods.length)
  expect(await logloom('health --wait 60')).toMatchObject({ code: 0 })
  const members = async (): Promise<number> =>
    new Set((await logloom('cluster describe')).stdout.match(/logloom-7d9c6b5f48-\w+/g)).size
  await expect.poll(members).toBe(3)
  expect(await logloom('topic create orders --partitions 3')).toMatchObject({ code: 0 })
  expect(await logloom('produce orders', 'one\ntwo\n')).toMatchObject({ code: 0 })
  for (const pod of pods) pod.child.kill('SIGKILL')
  await Promise.all(pods.map(pod => pod.exited))
  endpoints.length = 0
  await startPod('ddddd')
  expect(await logloom('produce orders', 'three\n')).toMatchObject({ code: 0 })
  const { stdout } = await logloom('consume orders -e')
  expect(stdout.trim().split('\n').sort()).toEqual(['one', 'three', 'two'])
})

/** The ports that a Kafka client learns from this one. It then asks each broker for its partitions' offsets. */
async function kafkaPortsAt(
  port: number | undefined,
  env: Readonly<Record<string, string>>,
): Promise<readonly number[]> {
  const read = (name: string): string => readFileSync(env[name] as string, 'utf8').trim()
  const kafka = new Kafka({
    brokers: [`localhost:${port}`],
    ssl: { ca: read('LOGLOOM_CA_FILE') },
    sasl: { mechanism: 'plain', username: 'token', password: read('LOGLOOM_TOKEN_FILE') },
    connectionTimeout: 20_000,
    logLevel: logLevel.NOTHING,
  })
  return withAdmin(kafka, async admin => {
    expect(await admin.fetchTopicOffsets('orders')).toHaveLength(3)
    return (await admin.describeCluster()).brokers.map(broker => broker.port)
  })
}

/** Like a Service, forwards each connection to the next of the ports. Returns its own. */
async function startService(ports: readonly number[]): Promise<number> {
  let connections = 0
  const proxy = await TcpProxy.start(() => ports[connections++ % ports.length] ?? 0, {
    onConnection: connection => void (connection.closeMode = 'flush'),
  })
  onTestFinished(() => proxy.close())
  return proxy.port
}

async function passProbes(manifest: Manifest, port: number): Promise<void> {
  const probes = manifestProbes(manifest)
  expect([...probes.keys()]).toEqual(['startupProbe', 'readinessProbe', 'livenessProbe'])
  // Kubernetes repeats its probes too.
  for (const [probe, path] of probes)
    await expect.poll(() => statusOf(port, path), { message: probe }).toBe(200)
}

/** Creates the secrets that README.md describes, and returns a client's environment variables. */
function writeSecrets(directory: string): Readonly<Record<string, string>> {
  const token = join(directory, 'cluster/admin-token')
  const authority = join(directory, 'tls/ca.crt')
  for (const folder of ['cluster', 'tls', ...nodes.map(String)]) mkdirSync(join(directory, folder))
  const issuer = new TestCa()
  const { cert, key } = issuer.issue({ names: ['localhost', '127.0.0.1'] })
  const write = (file: string, text: string): void => writeFileSync(file, text, { mode: 0o600 })
  write(join(directory, 'cluster/secret'), 'a secret of more than sixteen bytes\n')
  write(token, `lla_${'x'.repeat(43)}\n`)
  write(join(directory, 'tls/tls.crt'), cert)
  write(join(directory, 'tls/tls.key'), key)
  write(authority, issuer.cert)
  return { LOGLOOM_TOKEN_FILE: token, LOGLOOM_CA_FILE: authority }
}

/** Like a Kubernetes probe, this sends the pod's IP address as the host and does not verify the certificate. */
function statusOf(port: number | undefined, path: string): Promise<number | undefined> {
  const headers = { host: '10.1.2.3:5640' }
  return new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, path, headers, rejectUnauthorized: false }, response => {
      response.resume()
      resolve(response.statusCode)
    }).once('error', reject)
  })
}
